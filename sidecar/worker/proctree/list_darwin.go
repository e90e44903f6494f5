package proctree

import "golang.org/x/sys/unix"

// zombie is SZOMB of sys/proc.h.
const zombie = 5

// list returns the running processes, without the kernel, which is its own parent.
func list() (table []process, err error) {
	all, err := unix.SysctlKinfoProcSlice("kern.proc.all")
	for _, p := range all {
		if p.Proc.P_pid > 0 && p.Proc.P_stat != zombie {
			table = append(table, process{
				identity: identity{int(p.Proc.P_pid), p.Proc.P_starttime.Nano()},
				parent:   int(p.Eproc.Ppid), group: int(p.Eproc.Pgid), name: unix.ByteSliceToString(p.Proc.P_comm[:]),
			})
		}
	}
	return table, err
}
