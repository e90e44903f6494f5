package goapi_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/workpulling/workpulling"
)

// BenchmarkOneAttempt runs b.N empty jobs on a Local queue and one worker. The task has the flow's
// attempts, or only one, whose start is stored first.
func BenchmarkOneAttempt(b *testing.B) {
	for _, slots := range []int{1, 16} {
		for _, attempts := range []int{0, 1} {
			b.Run(fmt.Sprintf("slots-%d/attempts-%d", slots, attempts), func(b *testing.B) { benchAttempts(b, slots, attempts) })
		}
	}
}

func benchAttempts(b *testing.B, slots, attempts int) {
	b.Helper()
	producer, err := workpulling.NewProducer(workpulling.ProducerOptions{Queue: workpulling.Local(b.TempDir())})
	if err != nil {
		b.Fatal(err)
	}
	var handled atomic.Int64
	all := make(chan struct{})
	task := workpulling.NewTask("charge", func(context.Context, int) (struct{}, error) {
		if handled.Add(1) == int64(b.N) {
			close(all)
		}
		return struct{}{}, nil
	}, workpulling.TaskOptions{Attempts: attempts})
	worker, err := workpulling.NewWorker(workpulling.Tasks(task), workpulling.WorkerOptions{
		Flows: []workpulling.Flow{{Producer: producer}}, Concurrency: slots,
	})
	if err != nil {
		b.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { _ = producer.Run(ctx) })
	running.Go(func() { _ = worker.Run(ctx) })
	waitFor(b, "the worker", func() bool { return stats(b, producer).Workers == 1 })
	b.ResetTimer()
	for i := range b.N {
		job, err := task.Job(i)
		if err == nil {
			_, err = producer.SubmitAsync(ctx, job)
		}
		if err != nil {
			b.Fatal(err)
		}
	}
	<-all
	b.StopTimer()
}
