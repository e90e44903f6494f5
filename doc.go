// Package workpulling runs and submits reliable jobs in Go.
//
// The module is not published, so take it from a clone of its repository. Import the package, and run:
//
//	go mod edit -replace github.com/workpulling/workpulling=/path/to/your/clone/of/workpulling
//	go mod tidy
//	go mod vendor # if an image's build cannot reach the clone
//
// # In a pool
//
// [NewTask] defines a task, [Serve] runs [Tasks] or any other [Handler] in a WorkerPool, and [Connect] returns the
// client that submits them. [RunJob] tests a handler without a producer.
//
// # Without a sidecar
//
// A [Producer] stores jobs in a queue. A [Worker] pulls them and calls a Handler for each. Both can run in one program:
//
//	producer, err := workpulling.NewProducer(workpulling.ProducerOptions{Flow: "invoices", Queue: workpulling.Local("/var/lib/invoices")})
//	…
//	producing, stopProducer := context.WithCancel(context.WithoutCancel(ctx))
//	group, ctx := errgroup.WithContext(ctx)
//	group.Go(func() error { return producer.Run(producing) })
//	group.Go(func() error {
//		defer stopProducer() // after the worker, whose last jobs it must record
//		return workpulling.RunWorker(ctx, handle, workpulling.WorkerOptions{Flows: []workpulling.Flow{{Producer: producer}}})
//	})
//	receipt, err := producer.Submit(ctx, workpulling.Job{ID: "invoice-17", Payload: body})
//	…
//	err = producer.WaitConfirmed(ctx, receipt)
//	…
//	return group.Wait() // once ctx has ended
//
// With ProducerOptions.Listen, a producer also serves other processes. Their workers, and clients from [Dial], name
// its address in a [Flow] and authenticate with an [Identity]. Outside Kubernetes, use a [SharedSecret].
//
// # Invariants
//
//   - A job whose submission was answered is stored: durably by Local and PostgreSQL, until the process ends by Memory.
//   - A stored job runs until a handler confirms or rejects it, or its attempts are used up: at least once, and once where nothing fails.
//     A handler that must have its effect once writes it together with [Job.ID].
//   - The same ID submitted again within the deduplication window is the same job: it is stored once. With another body it is
//     [ErrConflict].
//   - One worker never runs two handlers for one ID at a time, and never more than Concurrency handlers.
//   - A worker that stops finishes its running jobs and returns the others. After a crash, its jobs go to another worker.
//   - Every network connection uses TLS and a token. A missing Identity is an error.
//   - Every call ends: with its answer, its context, or [ErrUnavailable]. Only Run waits for handlers and hooks
//     that do not return.
//   - Once a call has returned, its buffers and maps are the caller's again.
package workpulling
