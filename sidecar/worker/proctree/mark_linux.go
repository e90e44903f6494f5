package proctree

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// A mark is a random soft limit for RLIMIT_LOCKS, which Linux has not enforced since 2.4.25. A limit
// survives fork, exec, setsid and a change of user, and any user can read it. A variable would be
// lost with the environment, and a subreaper would add a Go process to the memory of every job.
const minMark = 1 << 61

// marking is held while this process has a mark: os/exec cannot set a limit for the child alone.
var marking sync.Mutex

// markChildren gives a new mark to the processes that start before unmark is called. The mark is 0
// if a hard limit or a sandbox forbids it.
func markChildren() (mark uint64, unmark func()) {
	marking.Lock()
	mark = minMark + rand.Uint64N(minMark)
	var before unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_LOCKS, &before) != nil ||
		unix.Setrlimit(unix.RLIMIT_LOCKS, &unix.Rlimit{Cur: mark, Max: before.Max}) != nil {
		return 0, marking.Unlock
	}
	return mark, func() {
		_ = unix.Setrlimit(unix.RLIMIT_LOCKS, &before) // allowed, because the hard limit is the same
		marking.Unlock()
	}
}

// markOf returns 0 for a process that has ended or whose limit is "unlimited".
func markOf(pid int) (mark uint64) {
	limits, _ := os.ReadFile(fmt.Sprintf("/proc/%d/limits", pid))
	_, values, _ := bytes.Cut(limits, []byte("Max file locks"))
	_, _ = fmt.Sscan(string(values), &mark)
	return mark
}
