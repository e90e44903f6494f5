package main

import (
	"slices"

	"github.com/workpulling/workpulling/test/bench/internal/report"
	"github.com/workpulling/workpulling/test/bench/internal/trial"
)

// The loads that are measured.
const (
	smallJob  = 256
	mediumJob = 4096
	largeJob  = 100 << 10
	workers   = 4
	window    = 50
	paceRate  = 2000
	// peerPrefetch is what the workers of JetStream, RabbitMQ and River hold.
	peerPrefetch = 500
	// dayOfJobs is how many finished jobs an old queue remembers.
	dayOfJobs = 1_000_000
)

// rivals pair a system of ours with the peer that a team would run instead. Ours is measured at
// its default window and at peerPrefetch.
var rivals = []struct{ ours, peer string }{
	{"sidecars-http-local", "rabbitmq-quorum"},
	{"sidecars-grpc-local", "rabbitmq-quorum"},
	{"sidecars-tasks-local", "rabbitmq-quorum"},
	{"sidecars-tasks-postgres", "river-outputs"},
	{"sidecars-grpc-memory", "jetstream-memory"},
	{"direct-local", "jetstream-file"},
	{"direct-memory", "jetstream-memory"},
	{"direct-postgres", "river"},
	{"sidecars-grpc-postgres-standby", "river-standby"},
	{"sidecars-https-local", "rabbitmq-quorum-single"},
}

// oldQueue is the row of a flow whose room for ids, results and logs is full.
var oldQueue = report.Row{System: "sidecars-history-local", Mode: trial.Flood, PayloadBytes: smallJob, Workers: workers, Finished: dayOfJobs}

// breadth are the systems that are also measured with other sizes and numbers of workers.
var breadth = []string{"inprocess-memory", "direct-memory", "direct-local", "sidecars-grpc-memory", "sidecars-http-local", "jetstream-memory"}

// largeRivals are the pairs that are also compared with large jobs.
var largeRivals = []struct{ ours, peer string }{
	{"direct-local", "rabbitmq-quorum"},
	{"sidecars-http-local", "rabbitmq-quorum"},
	{"sidecars-grpc-local", "rabbitmq-quorum"},
	{"direct-postgres", "river"},
}

// crowded are the systems that are also measured with many workers.
var crowded = []string{"direct-memory", "direct-local", "direct-memory-batched", "direct-local-batched"}

// unbounded are the systems whose backlog is bounded by what the stage says.
var unbounded = []string{"direct-memory", "direct-local", "direct-postgres", "direct-local-distinct-keys", "direct-local-scheduled"}

// paced are the systems whose latency is measured, and single those whose lone submissions are.
var (
	paced = []string{
		"direct-memory", "direct-local", "sidecars-grpc-memory", "sidecars-grpc-local", "sidecars-http-memory", "sidecars-http-local",
		"jetstream-memory", "jetstream-file", "rabbitmq-quorum",
	}
	single = []string{"direct-local", "jetstream-file-always", "river"}
)

// rows are all rows: the throughput of each system, and more of some.
func rows(all []trial.System) (rows []report.Row) {
	for _, s := range all {
		rows = append(rows, report.Row{System: s.Name(), Mode: trial.Flood, PayloadBytes: smallJob, Workers: workers})
	}
	rows = append(rows, oldQueue)
	for _, r := range rivals {
		rows = append(rows, report.Row{System: r.ours, Mode: trial.Flood, PayloadBytes: smallJob, Workers: workers, Prefetch: peerPrefetch})
	}
	for _, s := range all {
		if !slices.Contains(breadth, s.Name()) {
			continue
		}
		for _, size := range []int{smallJob, mediumJob} {
			for _, n := range []int{1, 4, 16} {
				if size != smallJob || n != workers { // measured above
					rows = append(rows, report.Row{System: s.Name(), Mode: trial.Flood, PayloadBytes: size, Workers: n})
				}
			}
		}
	}
	for _, name := range crowded {
		rows = append(rows, report.Row{System: name, Mode: trial.Flood, PayloadBytes: smallJob, Workers: crowd})
	}
	for _, name := range paced {
		rows = append(rows, report.Row{System: name, Mode: trial.Paced, PayloadBytes: smallJob, Workers: workers, Rate: paceRate})
	}
	for _, name := range single {
		rows = append(rows, report.Row{System: name, Mode: trial.Single, PayloadBytes: smallJob, Workers: workers})
	}
	for _, r := range largeRivals {
		for _, name := range []string{r.ours, r.peer} {
			row := report.Row{System: name, Mode: trial.Flood, PayloadBytes: largeJob, Workers: workers}
			if !slices.Contains(rows, row) {
				rows = append(rows, row)
			}
		}
	}
	return rows
}
