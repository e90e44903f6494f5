package main

import "github.com/workpulling/workpulling/test/bench/internal/report"

// comparisons pair each row of this project with a peer or a baseline under the same load.
func comparisons() (all []report.Comparison) {
	add := func(load, suffix, ours, reference string, quantities ...report.Quantity) {
		for _, q := range quantities {
			all = append(all, report.Comparison{Load: load, Ours: ours + suffix, Reference: reference + suffix, Of: q})
		}
	}
	flood := func(ours, reference string) { add("full", "/flood/256B/4w", ours, reference, report.Throughput) }
	pace := func(ours, reference string) {
		add("2,000/s", "/paced/256B/4w/2000", ours, reference, report.P50, report.P99)
	}
	serial := func(ours, reference string) { add("serial", "/single/256B/4w", ours, reference, report.Throughput) }

	flood("direct-memory", "jetstream-memory")
	flood("direct-memory-plain", "jetstream-memory")
	flood("direct-local", "jetstream-file-always")
	flood("direct-local", "jetstream-file")
	flood("direct-postgres", "river")
	flood("direct-memory-keys", "direct-memory")
	flood("direct-local-keys", "direct-local")
	add("full", "/flood/256B/4w", "sidecars-grpc-memory", "jetstream-memory", report.Throughput, report.CPU)
	flood("sidecars-grpc-local", "rabbitmq-quorum")
	flood("sidecars-http-local", "rabbitmq-quorum")
	flood("sidecars-http-local", "relay-http-durable")
	// A source can be no faster than the slower of its two references.
	for _, broker := range []string{"rabbitmq-quorum", "jetstream-file", "outbox"} {
		flood("source-"+broker, broker)
		flood("source-"+broker, "sidecars-grpc-local")
	}
	add("full, 4 KiB", "/flood/4096B/4w", "direct-memory", "jetstream-memory", report.Throughput)
	pace("direct-memory", "jetstream-memory")
	pace("sidecars-grpc-memory", "relay-hops")
	pace("sidecars-grpc-local", "relay-hops-durable")
	pace("sidecars-http-memory", "relay-http")
	pace("sidecars-http-local", "relay-http-durable")
	serial("direct-local", "jetstream-file-always")
	serial("direct-local", "river")
	serial("direct-local", "append")
	return all
}
