//go:build crash && linux

package crash

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	bolt "go.etcd.io/bbolt"
	"golang.org/x/sys/unix"

	"github.com/workpulling/workpulling/test/prober"
)

// From linux/ext4.h.
const (
	ext4Shutdown   = 0x8004587d // EXT4_IOC_SHUTDOWN
	ext4NoLogFlush = 2          // EXT4_GOING_FLAGS_NOLOGFLUSH
)

// TestBatchesSurvivePowerLoss is TestBatchesSurviveKills on a volume that forgets, at each kill,
// whatever was not synced.
func TestBatchesSurvivePowerLoss(t *testing.T) {
	disk, ledger := newLoopDisk(t), newBatchLedger(t, 0)
	ctx, bed := newBed(t, Options{Flow: ledger.prepare}, func(dir string) { disk.mountAt(t, filepath.Join(dir, "p", "claims")) })
	losses := 0
	ledger.run(ctx, t, bed, func(ctx context.Context) error {
		for began := time.Now(); time.Since(began) < *length && ctx.Err() == nil; losses++ {
			prober.Pause(ctx, betweenKills)
			if err := bed.losePower(ctx, disk); err != nil {
				return err
			}
		}
		return nil
	})
	t.Logf("%d power losses, after %d commits of the tree", losses, disk.treeCommits)
	if disk.treeCommits < losses {
		t.Error("the tree was hardly written, so only the journal was tested")
	}
}

// losePower kills the producer and its volume. The producer starts again when the volume is back.
func (b *Bed) losePower(ctx context.Context, disk *loopDisk) error {
	var p *pod
	if !prober.Await(ctx, fencedLimit, pollEvery, func(context.Context) bool {
		p = b.active()
		return p != nil
	}) {
		return fmt.Errorf("no producer is active within %s", fencedLimit)
	}
	if err := disk.checkPath(b.DataDir()); err != nil {
		return err
	}
	back := make(chan struct{})
	defer close(back)
	if hit, err := p.sidecar.killUntil(back); err != nil || !hit {
		return fmt.Errorf("killing %s, which was up: %t: %w", p.name(), hit, err)
	}
	if err := disk.shutDown(); err != nil {
		return err
	}
	if err := disk.unmount(ctx); err != nil {
		return err
	}
	if err := disk.mount(); err != nil {
		return err
	}
	var err error
	disk.treeCommits, err = checkTree(filepath.Join(b.DataDir(), "queue.db"))
	return err
}

// checkTree lets bbolt compare the tree with its stored free list, and returns the number of its commits.
func checkTree(path string) (commits int, err error) {
	db, err := bolt.Open(path, 0o600, &bolt.Options{ReadOnly: true, PreLoadFreelist: true, Timeout: time.Second})
	if err != nil {
		return 0, err
	}
	defer db.Close()
	err = db.View(func(tx *bolt.Tx) (err error) {
		commits = tx.ID()
		for fault := range tx.Check() {
			err = errors.Join(err, fault)
		}
		return err
	})
	return commits, err
}

// loopDisk is an ext4 image on a loop device of its own. It is small, so that the journal of a queue
// is small too, and is often written to the tree.
type loopDisk struct {
	image, device, dir string
	treeCommits        int // at the last power loss
}

func newLoopDisk(t *testing.T) *loopDisk {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("a loop device needs root")
	}
	d := &loopDisk{image: filepath.Join(t.TempDir(), "volume.img")}
	if output, err := exec.CommandContext(t.Context(), "mkfs.ext4", "-q", d.image, "128M").CombinedOutput(); err != nil {
		t.Fatalf("making the image: %v: %s", err, output)
	}
	output, err := exec.CommandContext(t.Context(), "losetup", "--find", "--show", d.image).Output()
	if err != nil {
		t.Skipf("this machine makes no loop devices: losetup: %v", err)
	}
	d.device = strings.TrimSpace(string(output))
	t.Cleanup(func() {
		if output, err := exec.CommandContext(context.WithoutCancel(t.Context()), "losetup", "--detach", d.device).CombinedOutput(); err != nil {
			t.Errorf("detaching %s: %v: %s", d.device, err, output)
		}
	})
	return d
}

// mountAt mounts the disk until the test ends.
func (d *loopDisk) mountAt(t *testing.T, dir string) {
	t.Helper()
	d.dir = dir
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if d.checkPath(dir) == nil {
		t.Fatalf("%s passes for the disk before that is mounted", dir)
	}
	if err := d.mount(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := d.unmount(context.WithoutCancel(t.Context())); err != nil {
			t.Error(err)
		}
	})
}

func (d *loopDisk) mount() error {
	return os.NewSyscallError("mount", unix.Mount(d.device, d.dir, "ext4", 0, ""))
}

// unmount waits until a killed process has closed its files.
func (d *loopDisk) unmount(ctx context.Context) (err error) {
	prober.Await(ctx, takeoverLimit, pollEvery, func(context.Context) bool {
		err = unix.Unmount(d.dir, 0)
		return !errors.Is(err, unix.EBUSY)
	})
	return os.NewSyscallError("umount", err)
}

// shutDown stops the file system without writing its data or its journal. That would take down any
// other file system too, so the descriptor is checked first.
func (d *loopDisk) shutDown() error {
	dir, err := os.Open(d.dir)
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := d.check(dir); err != nil {
		return err
	}
	return os.NewSyscallError("EXT4_IOC_SHUTDOWN", unix.IoctlSetPointerInt(int(dir.Fd()), ext4Shutdown, ext4NoLogFlush))
}

func (d *loopDisk) checkPath(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	return d.check(file)
}

// check fails unless the file is on the disk's loop device, and that is backed by the disk's image.
func (d *loopDisk) check(file *os.File) error {
	device, err := os.Open(d.device)
	if err != nil {
		return err
	}
	defer device.Close()
	var ofFile, ofDevice, ofImage unix.Stat_t
	backing, err := unix.IoctlLoopGetStatus64(int(device.Fd()))
	err = errors.Join(err, unix.Fstat(int(file.Fd()), &ofFile), unix.Fstat(int(device.Fd()), &ofDevice), unix.Stat(d.image, &ofImage))
	switch {
	case err != nil:
		return fmt.Errorf("examining %s: %w", d.device, err)
	case ofFile.Dev != ofDevice.Rdev:
		return fmt.Errorf("%s is not on %s", file.Name(), d.device)
	case backing.Device != ofImage.Dev || backing.Inode != ofImage.Ino:
		return fmt.Errorf("%s is not backed by %s", d.device, d.image)
	}
	return nil
}
