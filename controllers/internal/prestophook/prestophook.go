// Package prestophook writes and reads the preStop command that makes a worker's container wait for
// the drain.
package prestophook

import (
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

const timeoutFlag = "-drain-timeout="

// Command returns the command that waits for at most drainSeconds. More flags may be appended.
func Command(drainSeconds int32) []string {
	return []string{runtimeconfig.PrestopBin, timeoutFlag + strconv.Itoa(int(drainSeconds))}
}

// DrainSeconds returns the timeout of the Command in a pod's hooks.
func DrainSeconds(pod *corev1.Pod) (seconds int64, found bool) {
	for i := range pod.Spec.Containers {
		hooks := pod.Spec.Containers[i].Lifecycle
		if hooks == nil || hooks.PreStop == nil || hooks.PreStop.Exec == nil {
			continue
		}
		if command := hooks.PreStop.Exec.Command; len(command) > 1 && command[0] == runtimeconfig.PrestopBin {
			seconds, err := strconv.ParseInt(strings.TrimPrefix(command[1], timeoutFlag), 10, 32)
			return seconds, err == nil
		}
	}
	return 0, false
}
