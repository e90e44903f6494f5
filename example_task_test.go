package workpulling_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/workpulling/workpulling"
)

// A task turns its input into a job, and Tasks turns its function into a handler.
func ExampleNewTask() {
	type mail struct {
		To string `json:"to"`
	}
	send := workpulling.NewTask("send", func(_ context.Context, m mail) (string, error) {
		return "sent to " + m.To, nil
	}, workpulling.TaskOptions{Attempts: 3, Timeout: time.Minute})

	job, err := send.Job(mail{To: "ana@example.com"})
	if err != nil {
		log.Fatal(err)
	}
	run := workpulling.RunJob(context.Background(), workpulling.Tasks(send), workpulling.Delivery{Job: job})
	fmt.Println(string(job.Payload))
	fmt.Println(string(run.Output.Body))
	// Output:
	// {"to":"ana@example.com"}
	// sent to ana@example.com
}

// The main function of a worker whose pool has "handler: {stream: {}}". After SIGTERM, Serve finishes its jobs and returns.
func ExampleServe() {
	square := workpulling.NewTask("square", func(_ context.Context, n int) (int, error) { return n * n, nil })

	if err := workpulling.Serve(context.Background(), workpulling.Tasks(square)); err != nil {
		log.Fatal(err)
	}
}

// A program in a pod, or beside "workpulling run", submits a task and waits for its result.
func ExampleConnect() {
	square := workpulling.NewTask[int, int]("square", nil) // only the worker needs the function

	client, err := workpulling.Connect(context.Background(), "shop")
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	handle, err := square.Submit(ctx, client, 7)
	if err != nil {
		log.Print(err)
		return
	}
	switch result, err := handle.Result(ctx); {
	case errors.Is(err, context.DeadlineExceeded):
		fmt.Println("no result yet for", handle.ID)
	case err != nil:
		log.Print(err)
	default:
		fmt.Println(result)
	}
}

// A test checks what a handler does with an invalid job.
func ExampleRunJob() {
	handler := func(_ context.Context, d workpulling.Delivery) error {
		if len(d.Payload) == 0 {
			return workpulling.Reject(errors.New("the invoice is empty"))
		}
		return nil
	}

	run := workpulling.RunJob(context.Background(), handler, workpulling.Delivery{ID: "invoice-17"})
	fmt.Printf("%s: %s\n", run.Outcome, run.Reason)
	// Output: rejected: the invoice is empty
}
