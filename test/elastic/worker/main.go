// Command worker runs the jobs of the elastic benchmark, one at a time, for every system.
//
//	worker [-load DURATION] http|command|consume|once
//
// A job is a JSON object with an id and a length, and running it is sleeping. On SIGTERM every mode
// takes no further job and finishes the one that it runs.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

func main() {
	load := flag.Duration("load", 0, "how long to imitate loading a model")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	select {
	case <-time.After(*load):
	case <-ctx.Done():
		stop()
		return
	}
	err := errors.New("usage: worker [-load DURATION] http|command|consume|once")
	switch mode := flag.Arg(0); mode {
	case "http":
		err = serve(ctx)
	case "command":
		err = execute(os.Stdin)
	case "consume", "once":
		err = consume(ctx, mode == "once")
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "worker:", err)
		os.Exit(1)
	}
}

// failAfter is how long a job runs on a pod that the benchmark has declared broken.
const failAfter = time.Second

var errBroken = errors.New("the device is faulty")

// execute holds a connection to the benchmark while the job runs. The kernel closes it if the
// process is killed, so the benchmark sees when every execution ends.
func execute(body io.Reader) error {
	var job struct {
		ID     int
		Length time.Duration
	}
	if err := json.NewDecoder(body).Decode(&job); err != nil {
		return err
	}
	conn, err := net.Dial("tcp", os.Getenv("RECORDER"))
	if err != nil {
		return err
	}
	defer conn.Close()
	if _, err := fmt.Fprintln(conn, os.Getenv("SYSTEM"), os.Getenv("POD"), job.ID); err != nil {
		return err
	}
	var broken bool
	if _, err := fmt.Fscanln(conn, &broken); err != nil {
		return err
	}
	if broken {
		<-time.After(failAfter)
		return errBroken
	}
	<-time.After(job.Length)
	_, err = fmt.Fprintln(conn, "done")
	return err
}

func serve(ctx context.Context) error {
	server := &http.Server{Addr: "127.0.0.1:8080", Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := execute(r.Body); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		w.WriteHeader(http.StatusNoContent)
	})}
	failed := make(chan error, 1)
	go func() { failed <- server.ListenAndServe() }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
		return server.Shutdown(context.WithoutCancel(ctx))
	}
}

// consume acknowledges each message after its job. With once it takes at most one message.
func consume(ctx context.Context, once bool) error {
	conn, err := amqp.Dial(os.Getenv("BROKER"))
	if err != nil {
		return err
	}
	defer conn.Close()
	channel, err := conn.Channel()
	if err != nil {
		return err
	}
	queue := os.Getenv("SYSTEM")
	if once {
		message, found, err := channel.Get(queue, false)
		if !found {
			return err
		}
		return handle(message)
	}
	if err := channel.Qos(1, 0, false); err != nil {
		return err
	}
	// The end of ctx cancels the subscription, so a terminating pod receives nothing more.
	messages, err := channel.ConsumeWithContext(ctx, queue, "", false, false, false, false, nil)
	if err != nil {
		return err
	}
	for message := range messages {
		if ctx.Err() != nil {
			break // closing the connection returns the message
		}
		if err := handle(message); err != nil {
			return err
		}
	}
	if ctx.Err() == nil {
		return errors.New("the broker ended the subscription")
	}
	return nil
}

func handle(message amqp.Delivery) error {
	if err := execute(bytes.NewReader(message.Body)); errors.Is(err, errBroken) {
		return message.Reject(true)
	} else if err != nil {
		return err
	}
	return message.Ack(false)
}
