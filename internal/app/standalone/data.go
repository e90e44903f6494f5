package standalone

import (
	"crypto/rand"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/workpulling/workpulling/internal/app/standalone/manifest"
	"github.com/workpulling/workpulling/internal/base/atomicfile"
	"github.com/workpulling/workpulling/internal/base/posix"
	"github.com/workpulling/workpulling/runtime/sharedsecret"
)

// data is the directory of a run.
//
//	.gitignore                 keeps the directory out of Git, and of the tools that obey such files
//	lock                       held by the run that uses the directory
//	flows/<namespace>/<flow>/  what a flow keeps from one run to the next
//	workers/<replica>          the pod UID of a replica whose worker has been replaced
//	logs/                      the recent output of this and earlier runs
//	run/                       what belongs to the run that goes on: sockets, tokens, configurations; for its owner's eyes only
type data struct {
	dir  string
	lock *os.File
	// realRun is the absolute path of run/, or of the directory that it links to.
	realRun string
	// workerSockets counts the paths that newWorkerSocket has returned.
	workerSockets atomic.Int32
}

// intakeSocket is the name of the intake's Unix socket in run/.
const intakeSocket = "intake.sock"

// openData makes the directory, takes its lock and clears what an earlier run has left in run/.
func openData(dir string) (*data, error) {
	if err := posix.Require("running flows on this machine"); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("making the data directory: %w", err)
	}
	if err := ours(dir); err != nil {
		return nil, err
	}
	lock, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("locking the data directory: %w", err)
	}
	if err := posix.TryLock(lock); err != nil {
		lock.Close()
		if errors.Is(err, posix.ErrLocked) {
			return nil, fmt.Errorf("another run uses the data directory %s: end it, or give this one another directory with --data", dir)
		}
		return nil, fmt.Errorf("locking the data directory: %w", err)
	}
	d := &data{dir: dir, lock: lock}
	d.hideFromGit()
	if err := d.makeRunDir(); err != nil {
		d.close()
		return nil, fmt.Errorf("preparing the data directory: %w", err)
	}
	return d, nil
}

// hideFromGit leaves a user's own file alone. It ignores errors, because a run must start on a full disk.
func (d *data) hideFromGit() {
	path := filepath.Join(d.dir, ".gitignore")
	if info, err := os.Stat(path); err != nil || info.Size() == 0 {
		_ = os.WriteFile(path, []byte("# The data of `workpulling run`, with its keys.\n*\n"), 0o600)
	}
}

// runBytes is the free space that run/ should have; each worker takes about 1 MiB.
const runBytes = 32 << 20

// makeRunDir makes an empty run/. On a full disk it is a link to a private directory on another file
// system, because only a run that starts can work off the stored jobs. A link needs no data block.
// It is also a link if the absolute path of the intake's socket would be too long for apps to use.
func (d *data) makeRunDir() error {
	if err := d.removeRunDir(); err != nil {
		return err
	}
	var err error
	if d.realRun, err = filepath.Abs(d.run()); err != nil {
		return err
	}
	if !hasRoom(d.dir) || len(d.socket(intakeSocket)) > longestSocket {
		for _, base := range []string{os.Getenv("XDG_RUNTIME_DIR"), os.TempDir(), "/dev/shm", "/tmp"} {
			if !filepath.IsAbs(base) || !hasRoom(base) {
				continue
			}
			if dir, err := os.MkdirTemp(base, d.linkPrefix()); err == nil {
				if len(filepath.Join(dir, intakeSocket)) <= longestSocket && os.Symlink(dir, d.run()) == nil {
					d.realRun = dir
					return nil
				}
				_ = os.Remove(dir)
			}
		}
	}
	return os.Mkdir(d.run(), 0o700)
}

// removeRunDir removes run/, and the directory that makeRunDir linked it to.
func (d *data) removeRunDir() error {
	if dir, err := os.Readlink(d.run()); err == nil && strings.HasPrefix(filepath.Base(dir), d.linkPrefix()) {
		_ = os.RemoveAll(dir) // a leftover in a temporary directory must not stop the run
	}
	return os.RemoveAll(d.run())
}

// linkPrefix depends on the data directory, so that a copy leaves the original's run/ alone.
func (d *data) linkPrefix() string {
	dir, _ := filepath.Abs(d.dir)
	return fmt.Sprintf("workpulling-%08x-", crc32.ChecksumIEEE([]byte(dir)))
}

func hasRoom(dir string) bool {
	_, available, err := posix.DiskSpace(dir)
	return err == nil && available >= runBytes
}

// ours refuses a directory that holds other things, for what is in run/ is removed.
func ours(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("reading the data directory: %w", err)
	}
	locked := slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() == "lock" })
	if len(entries) > 0 && !locked {
		return fmt.Errorf("the directory %s holds other things than the data of a run: name one of its own with --data", dir)
	}
	return nil
}

// close removes what belongs to the run and gives the lock back.
func (d *data) close() {
	_ = d.removeRunDir() // the next run does the same
	_ = posix.Unlock(d.lock)
	d.lock.Close()
}

func (d *data) run(path ...string) string {
	return filepath.Join(append([]string{d.dir, "run"}, path...)...)
}

// socket returns the path of a socket below run/ for an app, which may run in any directory.
func (d *data) socket(path ...string) string {
	return filepath.Join(d.realRun, filepath.Join(path...))
}

// newWorkerSocket returns an unused path for a socket. It has a number in place of the worker's name,
// so that it is short enough wherever intakeSocket is.
func (d *data) newWorkerSocket() string {
	return d.socket(fmt.Sprintf("w%d.sock", d.workerSockets.Add(1)))
}

// runDir makes a directory below run/.
func (d *data) runDir(path ...string) (string, error) {
	dir := d.run(path...)
	return dir, os.MkdirAll(dir, 0o700)
}

// flowPath is the directory that a flow keeps.
func (d *data) flowPath(flow manifest.Flow) string {
	return filepath.Join(d.dir, "flows", flow.Namespace, flow.Name)
}

// flowDir makes the directory that a flow keeps.
func (d *data) flowDir(flow manifest.Flow) (string, error) {
	dir := d.flowPath(flow)
	return dir, os.MkdirAll(dir, 0o700)
}

// uid is what stands for the UID of a flow: that of the manifest, or else one that is made up once and kept, so that the queue of a
// database is found again, and never that of another machine with a flow of the same name.
func (d *data) uid(flow manifest.Flow) (string, error) {
	if flow.UID != "" {
		return string(flow.UID), nil
	}
	dir, err := d.flowDir(flow)
	if err != nil {
		return "", err
	}
	raw, err := os.ReadFile(filepath.Join(dir, "uid"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("reading the identity of flow %s: %w", flow.Name, err)
	}
	if uid := strings.TrimSpace(string(raw)); uid != "" {
		return uid, nil
	}
	uid := "standalone-" + strings.ToLower(rand.Text())
	return uid, d.keepUID(flow, uid)
}

// keepUID sets what uid returns in later runs. The flow's directory must exist.
func (d *data) keepUID(flow manifest.Flow, uid string) error {
	if err := atomicfile.Write(filepath.Join(d.flowPath(flow), "uid"), []byte(uid+"\n"), 0o600); err != nil {
		return fmt.Errorf("keeping the identity of flow %s: %w", flow.Name, err)
	}
	return nil
}

// workerUID returns the pod UID that a replica had last. A queue waits for the pods that it knows
// before it delivers stored jobs again, so another UID would delay the start of a run.
func (d *data) workerUID(name string) string {
	raw, _ := os.ReadFile(filepath.Join(d.dir, "workers", name))
	if uid := string(raw); replicaOf(uid) == name && sharedsecret.CheckName(uid) == nil {
		return uid
	}
	return name
}

// keepWorkerUID sets what workerUID returns. A failure only costs that delay, so it is ignored.
func (d *data) keepWorkerUID(name, uid string) {
	dir := filepath.Join(d.dir, "workers")
	_ = os.MkdirAll(dir, 0o700)
	_ = os.WriteFile(filepath.Join(dir, name), []byte(uid), 0o600)
}
