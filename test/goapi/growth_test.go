package goapi_test

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/workpulling/workpulling"
	"github.com/workpulling/workpulling/runtime/transport/transporttest"
)

// BenchmarkFanOutGrowth reports the CPU time for each member of a fan-out on a Local queue, in a flow like
// that of `init --tasks`. It should not grow with the size.
func BenchmarkFanOutGrowth(b *testing.B) {
	for _, members := range []int{5_000, 50_000, 500_000} {
		b.Run(strconv.Itoa(members), func(b *testing.B) {
			spent := map[string]time.Duration{}
			for b.Loop() {
				fanOut(b, members, func(step string, do func()) {
					before := time.Duration(transporttest.ProcessorTime(b))
					do()
					spent[step] += cpuTimeWhenIdle(b) - before
				})
			}
			for step, cpu := range spent {
				b.ReportMetric(cpu.Seconds()*1e6/float64(members*b.N), step+"-µs/member")
			}
		})
	}
}

// cpuTimeWhenIdle lets a step's background work, such as a flush, count toward that step.
func cpuTimeWhenIdle(b *testing.B) time.Duration {
	b.Helper()
	const interval = 300 * time.Millisecond
	for before := time.Duration(transporttest.ProcessorTime(b)); ; {
		<-time.After(interval)
		after := time.Duration(transporttest.ProcessorTime(b))
		if after-before < interval/20 {
			return after
		}
		before = after
	}
}

// fanOut stores, lists and runs a batch, and verifies its results.
func fanOut(b *testing.B, members int, measure func(step string, do func())) {
	b.Helper()
	must := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	producer, err := workpulling.NewProducer(workpulling.ProducerOptions{
		Queue:   workpulling.Local(b.TempDir()),
		Results: workpulling.ResultOptions{Retention: 24 * time.Hour, MaxBytes: 1 << 30},
		History: workpulling.HistoryOptions{Logs: true, Inputs: true},
	})
	must(err)
	ctx, cancel := context.WithCancel(b.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { _ = producer.Run(ctx) })

	square := workpulling.NewTask("square", func(_ context.Context, n int) (int, error) { return n * n, nil })
	inputs := make([]int, members)
	for i := range inputs {
		inputs[i] = i
	}
	var batch workpulling.Batch
	measure("store", func() {
		batch, err = square.Batch(ctx, producer, inputs, workpulling.BatchOptions{Members: workpulling.JobOptions{Key: "square"}})
		must(err)
	})
	measure("retrying", func() {
		for filter := (workpulling.JobFilter{State: "retrying"}); ; {
			page, next, err := producer.ListJobs(ctx, filter)
			if err != nil || len(page) > 0 {
				b.Fatalf("%d jobs are retrying; error %v", len(page), err)
			}
			if filter.After = next; next == 0 {
				return
			}
		}
	})
	measure("run", func() {
		worker, err := workpulling.NewWorker(workpulling.Tasks(square), workpulling.WorkerOptions{Flows: flowsOf(producer), Concurrency: 500})
		must(err)
		running.Go(func() { _ = worker.Run(ctx) })
		for poll := time.Tick(100 * time.Millisecond); batch.State != workpulling.BatchComplete; <-poll {
			batch, err = producer.LookupBatch(ctx, batch.ID)
			must(err)
		}
	})
	measure("results", func() {
		n := 0
		for result, err := range producer.BatchResults(ctx, batch.ID) {
			must(err)
			if want := fmt.Sprint(n * n); string(result.Output.Body) != want {
				b.Fatalf("member %d has the result %+v, want %s", n, result, want)
			}
			n++
		}
		if n != members {
			b.Fatalf("%d of %d results", n, members)
		}
	})
}
