//go:build crash

package memory

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const cgroupMount = "/sys/fs/cgroup"

// cgroupFiles names the files of the memory controller in one version of cgroups.
type cgroupFiles struct{ limit, swap, peak, events string }

var (
	version1 = cgroupFiles{"memory.limit_in_bytes", "memory.swappiness", "memory.max_usage_in_bytes", "memory.oom_control"}
	version2 = cgroupFiles{"memory.max", "memory.swap.max", "memory.peak", "memory.events"}
)

type cgroup struct {
	dir   string
	files cgroupFiles
}

// ownCgroup returns the memory cgroup of this process, ready for children. It skips the test if it
// cannot make any.
func ownCgroup(t *testing.T) cgroup {
	t.Helper()
	text, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		t.Skipf("this test needs Linux cgroups: %v", err)
	}
	var own cgroup
	for line := range strings.Lines(string(text)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if slices.Contains(strings.Split(fields[1], ","), "memory") {
			own = cgroup{filepath.Join(cgroupMount, "memory", fields[2]), version1}
			break
		} else if fields[1] == "" {
			own = cgroup{filepath.Join(cgroupMount, fields[2]), version2}
		}
	}
	driver, err := own.child(t)
	if err == nil && own.files == version2 {
		err = own.enableMemory(t, driver)
	}
	if err != nil {
		t.Skipf("cannot make memory cgroups below %s; run as root, and with cgroup v2 in a cgroup without other processes "+
			"(ARGS=\"-exec 'systemd-run --scope -p Delegate=yes'\"): %v", own.dir, err)
	}
	return own
}

// enableMemory gives the children of a version 2 group the memory controller. Such a group may hold
// no process, so this one moves to driver until the test ends.
func (c cgroup) enableMemory(t *testing.T, driver cgroup) error {
	if slices.Contains(strings.Fields(c.read("cgroup.subtree_control")), "memory") {
		return nil
	}
	pid := strconv.Itoa(os.Getpid())
	if err := driver.write("cgroup.procs", pid); err != nil {
		return err
	}
	t.Cleanup(func() {
		_ = c.write("cgroup.subtree_control", "-memory") // fails if it was never enabled
		if err := c.write("cgroup.procs", pid); err != nil {
			t.Error(err)
		}
	})
	return c.write("cgroup.subtree_control", "+memory")
}

// child makes a group that is removed when the test ends.
func (c cgroup) child(t *testing.T) (cgroup, error) {
	dir, err := os.MkdirTemp(c.dir, "workpulling-") //nolint:usetesting // it must be below c
	if err == nil {
		t.Cleanup(func() {
			if err := os.Remove(dir); err != nil {
				t.Error(err)
			}
		})
	}
	return cgroup{dir, c.files}, err
}

// setLimit bounds the group's memory, and keeps it out of swap if the kernel has any.
func (c cgroup) setLimit(bytes int) error {
	if err := c.write(c.files.swap, "0"); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return c.write(c.files.limit, strconv.Itoa(bytes))
}

// peak returns the group's highest use, including page cache, or 0 if the kernel does not say.
func (c cgroup) peak() int {
	bytes, _ := strconv.Atoi(strings.TrimSpace(c.read(c.files.peak)))
	return bytes
}

func (c cgroup) oomKills() int { return field(c.read(c.files.events), "oom_kill") }

func (c cgroup) read(name string) string {
	text, _ := os.ReadFile(filepath.Join(c.dir, name))
	return string(text)
}

func (c cgroup) write(name, value string) error {
	file, err := os.OpenFile(filepath.Join(c.dir, name), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = file.WriteString(value)
	return errors.Join(err, file.Close())
}

// field returns the number that follows a word of text, or 0.
func field(text, word string) int {
	words := strings.Fields(text)
	if i := slices.Index(words, word); i >= 0 && i+1 < len(words) {
		n, _ := strconv.ParseFloat(words[i+1], 64) // metrics write a million as 1e+06
		return int(n)
	}
	return 0
}
