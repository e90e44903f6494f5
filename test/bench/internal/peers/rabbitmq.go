package peers

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/test/bench/internal/trial"
	"github.com/workpulling/workpulling/test/rabbitserver"
)

// RabbitMQ is a quorum queue on a private node.
type RabbitMQ struct{}

const (
	rabbitQueue = "jobs"
	// rabbitPrefetch is what a worker may hold unacknowledged: a window's worth of 50 is slower.
	rabbitPrefetch = 500
	// rabbitAckEvery is how many jobs one acknowledgement covers at most; one is sent at once when nothing more has come.
	rabbitAckEvery = 32
	// rabbitChannels publish at once.
	rabbitChannels = 4
)

// Name implements trial.System.
func (*RabbitMQ) Name() string { return "rabbitmq-quorum" }

// Settings implements trial.System.
func (*RabbitMQ) Settings() string {
	version := "RabbitMQ"
	if program, err := rabbitserver.Program(); err == nil {
		version = filepath.Base(filepath.Dir(filepath.Dir(program)))
	}
	return fmt.Sprintf("%s with one quorum queue, no TLS, %s; persistent messages on %d channels, publisher confirms awaited in batches; "+
		"manual acks of up to %d jobs, prefetch %d per worker", version, rabbitserver.NoSpinning, rabbitChannels, rabbitAckEvery, rabbitPrefetch)
}

// Available implements trial.System.
func (*RabbitMQ) Available() error {
	_, err := rabbitserver.Program()
	return err
}

// Processes implements trial.System.
func (*RabbitMQ) Processes(s *trial.Stage) []trial.Process {
	return append([]trial.Process{{Name: "broker", Serve: []string{"broker"}}}, trial.TwoProcesses(s)...)
}

// Serve implements trial.System.
func (*RabbitMQ) Serve(ctx context.Context, s *trial.Stage, _ string) (func() error, error) {
	server, err := rabbitserver.Start(ctx, rabbitserver.Options{Dir: s.Dir})
	if err != nil {
		return nil, err
	}
	stop := func() error {
		server.Stop()
		return nil
	}
	if err := declare(server.URL()); err != nil {
		return nil, errors.Join(err, stop())
	}
	return stop, s.Tell("rabbitmq", server.URL())
}

// Source implements ours.Broker.
func (*RabbitMQ) Source(s *trial.Stage) (runtimeconfig.Source, string, error) {
	url, err := s.Told("rabbitmq")
	return runtimeconfig.Source{RabbitMQ: &runtimeconfig.RabbitMQSource{Queue: rabbitQueue}}, url, err
}

// declare makes the queue.
func declare(url string) error {
	conn, err := amqp.Dial(url)
	if err != nil {
		return err
	}
	defer conn.Close()
	channel, err := conn.Channel()
	if err != nil {
		return err
	}
	_, err = channel.QueueDeclare(rabbitQueue, true, false, false, false, amqp.Table{"x-queue-type": "quorum"})
	return err
}

// Produce implements trial.System.
func (*RabbitMQ) Produce(_ context.Context, s *trial.Stage) (trial.Submitter, error) {
	url, err := s.Told("rabbitmq")
	if err != nil {
		return nil, err
	}
	conn, err := amqp.Dial(url)
	if err != nil {
		return nil, err
	}
	p := &rabbitSubmitter{conn: conn, channels: make(chan *amqp.Channel, rabbitChannels)}
	for range rabbitChannels {
		channel, err := conn.Channel()
		if err != nil {
			return nil, errors.Join(err, conn.Close())
		}
		if err := channel.Confirm(false); err != nil {
			return nil, errors.Join(err, conn.Close())
		}
		p.channels <- channel
	}
	return p, nil
}

// rabbitSubmitter publishes on whichever channel is free; confirms are awaited while others publish on it.
type rabbitSubmitter struct {
	conn     *amqp.Connection
	channels chan *amqp.Channel
}

// Pace implements trial.Submitter.
func (*rabbitSubmitter) Pace() trial.Pace { return trial.Pace{Callers: 8, Batch: 128} }

// Close implements trial.Submitter.
func (p *rabbitSubmitter) Close() error { return p.conn.Close() }

// Submit implements trial.Submitter.
func (p *rabbitSubmitter) Submit(ctx context.Context, jobs []trial.Job) error {
	channel := <-p.channels
	confirms := make([]*amqp.DeferredConfirmation, 0, len(jobs))
	var failure error
	for _, j := range jobs {
		confirm, err := channel.PublishWithDeferredConfirmWithContext(ctx, "", rabbitQueue, false, false, amqp.Publishing{
			DeliveryMode: amqp.Persistent, ContentType: "application/octet-stream", Body: j.Payload,
		})
		if err != nil {
			failure = err
			break
		}
		confirms = append(confirms, confirm)
	}
	p.channels <- channel
	for _, confirm := range confirms {
		ok, err := confirm.WaitContext(ctx)
		if failure == nil && (err != nil || !ok) {
			failure = errors.Join(errors.New("a message was not confirmed"), err)
		}
	}
	return failure
}

// Consume implements trial.System.
func (*RabbitMQ) Consume(_ context.Context, s *trial.Stage, worker int, handle func([]byte)) (func() error, error) {
	url, err := s.Told("rabbitmq")
	if err != nil {
		return nil, err
	}
	conn, err := amqp.Dial(url)
	if err != nil {
		return nil, err
	}
	channel, err := conn.Channel()
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	if err := channel.Qos(rabbitPrefetch, 0, false); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	deliveries, err := channel.Consume(rabbitQueue, fmt.Sprintf("worker-%d", worker), false, false, false, false, nil)
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	var working sync.WaitGroup
	working.Go(func() { acknowledge(deliveries, handle) })
	return func() error {
		err := conn.Close()
		working.Wait()
		return err
	}, nil
}

// acknowledge handles one job after the other. One acknowledgement covers what came together.
func acknowledge(deliveries <-chan amqp.Delivery, handle func([]byte)) {
	open := 0
	for d := range deliveries {
		handle(d.Body)
		if open++; open >= rabbitAckEvery || len(deliveries) == 0 {
			_ = d.Ack(true) // what is not acknowledged comes again, and fails the trial
			open = 0
		}
	}
}
