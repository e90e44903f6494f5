//go:build !linux

package launcher

// runAsInit has nothing to do: the launcher is PID 1 only in a Linux container.
func runAsInit() (code int, wasInit bool) { return 0, false }
