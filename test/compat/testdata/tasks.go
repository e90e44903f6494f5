// This program is sdk/compat/tasks.py in Go, with a task for each encoding of a result.
package main

import (
	"context"
	"log"
	"os"
	"reflect"
	"time"

	"github.com/workpulling/workpulling"
)

const flow = "go"

var jobs = map[string][]string{"finish": {"finished"}, "submit": {"waiting"}, "check": {"finished", "waiting"}}

// insertIntoOutbox is set by outbox.go. submit returns the job's id.
var insertIntoOutbox func(ctx context.Context, submit func(workpulling.Submitter) string)

type order struct {
	Due   time.Time `json:"due"`
	Wait  time.Duration
	Cents int64
	Scan  []byte
	Note  string
	Tags  []string
	Sizes map[int]float64
}

func main() {
	ctx := context.Background()
	tasks := workpulling.Tasks(
		echo(ctx, "json", order{
			Due: time.Date(2030, 1, 2, 3, 4, 5, 678, time.UTC), Wait: time.Minute, Cents: 1<<60 + 1,
			Scan: []byte{251, 255, 0}, Note: "<café>", Sizes: map[int]float64{1: 0.5, 2: 1e21},
		}),
		echo(ctx, "text", "café"),
		echo(ctx, "bytes", []byte{251, 255, 0}),
		echo(ctx, "nothing", struct{}{}),
	)
	if os.Args[1] == "work" {
		must(workpulling.Serve(ctx, tasks))
	}
}

// echo defines a task that takes and returns value. In every step but work, it also submits it.
func echo[T any](ctx context.Context, name string, value T) workpulling.AnyTask {
	expect := func(got T) {
		if !reflect.DeepEqual(got, value) {
			log.Panicf("task %s: got %#v, want %#v", name, got, value)
		}
	}
	task := workpulling.NewTask(name, func(_ context.Context, in T) (T, error) {
		expect(in)
		return in, nil
	})
	submit := func(to workpulling.Submitter, job string) workpulling.Handle[T] {
		handle, err := task.WithID(job+"-"+name).Submit(ctx, to, value)
		must(err)
		return handle
	}
	if _, isBinary := any(value).([]byte); os.Args[1] == "outbox" && !isBinary { // an outbox takes only text
		insertIntoOutbox(ctx, func(outbox workpulling.Submitter) string { return submit(outbox, "row").ID })
	}
	for _, job := range jobs[os.Args[1]] {
		client, err := workpulling.Connect(ctx, flow)
		must(err)
		handle := submit(client, job)
		if os.Args[1] != "submit" {
			result, err := handle.Result(ctx)
			must(err)
			expect(result)
		}
		client.Close()
	}
	return task
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
