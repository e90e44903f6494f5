//go:build integration

package scale

import (
	"bytes"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// usage is what a process has taken.
type usage struct {
	cpu  time.Duration // since its start
	peak float64       // resident bytes, since its start
}

// tick is the unit of CPU time in /proc.
const tick = 10 * time.Millisecond

const proc = "/proc"

// components are this process and the parts of the control plane that it has started, by name.
func components() map[string]usage {
	found := map[string]usage{"test": usageOf("self")}
	list, _ := filepath.Glob(proc + "/[0-9]*")
	for _, dir := range list {
		line, err := os.ReadFile(filepath.Join(dir, "cmdline"))
		if err != nil {
			continue // it has ended
		}
		name := string(bytes.Split(append(line, 0, 0), []byte{0})[1])
		switch name {
		case "etcd", "kube-apiserver", "kube-controller-manager":
			if ours(filepath.Base(dir)) {
				found[name] = usageOf(filepath.Base(dir))
			}
		}
	}
	return found
}

// ours says whether a process descends from this one.
func ours(pid string) bool {
	self := strconv.Itoa(os.Getpid())
	for pid != self {
		parent := statOf(pid)
		if len(parent) < 2 || parent[1] == "0" {
			return false
		}
		pid = parent[1]
	}
	return true
}

// statOf are the fields of /proc/<pid>/stat after the name: the state, the parent, and so on.
func statOf(pid string) []string {
	text, err := os.ReadFile(filepath.Join(proc, pid, "stat"))
	if err != nil {
		return nil
	}
	_, after, _ := strings.Cut(string(text), ") ")
	return strings.Fields(after)
}

func usageOf(pid string) usage {
	fields := statOf(pid)
	if len(fields) < 22 {
		return usage{}
	}
	number := func(i int) float64 {
		n, _ := strconv.ParseFloat(fields[i], 64)
		return n
	}
	status, _ := os.ReadFile(filepath.Join(proc, pid, "status")) // empty if the process has just ended
	_, peak, _ := strings.Cut(string(status), "VmHWM:")
	peak, _, _ = strings.Cut(peak, "kB")
	kibibytes, _ := strconv.ParseFloat(strings.TrimSpace(peak), 64)
	return usage{cpu: time.Duration(number(11)+number(12)) * tick, peak: kibibytes * 1024}
}
