package pool

// observeHung marks the workers that ask a producer to be replaced because a handler hangs.
func (o *observation) observeHung() {
	hung := map[string]bool{}
	for _, s := range o.flows {
		for _, w := range s.stats.Stats.GetWorkers() {
			if s.stats.Connected && w.GetRestartWanted() {
				hung[w.PodUid] = true
			}
		}
	}
	for i, w := range o.snapshot.Workers {
		o.snapshot.Workers[i].Hung = hung[w.UID]
	}
}

// planHung deletes hung workers and returns the other live ones. A hung worker takes no jobs and
// has finished its others, so it needs neither a drain nor a share of maxUnavailable.
func planHung(s Snapshot, p *Plan) []Worker {
	live := filter(s.Workers, Worker.live)
	hung := filter(live, func(w Worker) bool { return w.Hung })
	for _, w := range hung {
		p.add(Restart, w, "a handler still runs after its timeout or a forced cancellation")
	}
	return without(live, hung)
}
