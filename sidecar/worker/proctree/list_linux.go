package proctree

import (
	"errors"
	"os"

	"github.com/prometheus/procfs"
)

// maxListings ends a listing on a machine that starts processes without a pause.
const maxListings = 10

// list returns the running processes. A process can fork and exit before it is read, so /proc is
// listed again until it shows nothing new.
func list() (table []process, err error) {
	if self, err := procfs.Self(); err != nil || self.PID != os.Getpid() {
		return nil, errors.New("/proc is not mounted for this PID namespace")
	}
	seen := map[int]bool{}
	for range maxListings {
		all, err := procfs.AllProcs()
		if err != nil {
			return nil, err
		}
		before := len(seen)
		for _, p := range all {
			if seen[p.PID] {
				continue
			}
			seen[p.PID] = true
			// A process whose first thread has exited looks like a zombie while its others run.
			if stat, err := p.Stat(); err == nil && (stat.State != "Z" || stat.NumThreads > 1) {
				table = append(table, process{
					identity: identity{p.PID, int64(stat.Starttime)},
					parent:   stat.PPID, group: stat.PGRP, name: stat.Comm, mark: markOf(p.PID),
				})
			}
		}
		if len(seen) == before {
			break
		}
	}
	return table, nil
}
