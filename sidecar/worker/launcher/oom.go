package launcher

import (
	"io/fs"
	"strconv"
	"strings"
)

// outOfMemory is added to the reason of a failed command. The kernel does not say whose process it
// killed, and a command may report the kill of its child with any exit code.
const outOfMemory = " after its container ran out of memory (OOM kill); " +
	"raise the container's resources.limits.memory, or run fewer jobs at once"

// cgroupRoot is where a container sees its own cgroup.
const cgroupRoot = "/sys/fs/cgroup"

// oomKills returns how many processes of a cgroup the kernel has killed for lack of memory, or 0 if
// that is unknown. With cgroup v1 or the kubelet's singleProcessOOMKill, the container survives
// such a kill, and its status shows nothing.
func oomKills(cgroup fs.FS) uint64 {
	for _, name := range []string{"memory.events", "memory/memory.oom_control"} {
		data, _ := fs.ReadFile(cgroup, name) // each version of cgroups has one of them
		for line := range strings.Lines(string(data)) {
			if text, found := strings.CutPrefix(line, "oom_kill "); found {
				count, _ := strconv.ParseUint(strings.TrimSpace(text), 10, 64)
				return count
			}
		}
	}
	return 0
}
