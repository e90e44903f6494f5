package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// submitter returns when a job is stored durably.
type submitter func(ctx context.Context, id int, body []byte) error

// brokerSubmitter declares the system's quorum queue and publishes to it.
func (b *bench) brokerSubmitter(s system) (submitter, error) {
	conn, err := amqp.Dial(b.broker.URL())
	if err != nil {
		return nil, err
	}
	b.cleanups = append(b.cleanups, func() { _ = conn.Close() })
	channel, err := conn.Channel()
	if err != nil {
		return nil, err
	}
	arguments := amqp.Table{amqp.QueueTypeArg: amqp.QueueTypeQuorum}
	if s.MaxAttempts > 0 {
		queue, err := b.recordDeadLetters(channel, s)
		if err != nil {
			return nil, err
		}
		// The limit counts the deliveries after the first.
		arguments["x-delivery-limit"], arguments["x-dead-letter-exchange"], arguments["x-dead-letter-routing-key"] = s.MaxAttempts-1, "", queue
	}
	if _, err := channel.QueueDeclare(s.Name, true, false, false, false, arguments); err != nil {
		return nil, err
	}
	return func(ctx context.Context, _ int, body []byte) error {
		confirmation, err := channel.PublishWithDeferredConfirmWithContext(ctx, "", s.Name, false, false,
			amqp.Publishing{Body: body, DeliveryMode: amqp.Persistent})
		if err != nil {
			return err
		}
		stored, err := confirmation.WaitContext(ctx)
		if err == nil && !stored {
			return errors.New("the broker refused the message")
		}
		return err
	}, channel.Confirm(false)
}

// recordDeadLetters returns a new queue whose messages are recorded as the system's dead letters.
func (b *bench) recordDeadLetters(channel *amqp.Channel, s system) (string, error) {
	queue, err := channel.QueueDeclare(s.Name+"-dead", true, false, false, false, nil)
	if err != nil {
		return "", err
	}
	messages, err := channel.Consume(queue.Name, "", true, false, false, false, nil)
	if err != nil {
		return "", err
	}
	go func() {
		for message := range messages {
			var dead job
			if json.Unmarshal(message.Body, &dead) == nil { // otherwise the accounting names the job as lost
				b.recorder.with(s.Name, func(h *history, _ time.Duration) { h.DeadLetters = append(h.DeadLetters, dead.ID) })
			}
		}
	}()
	return queue.Name, nil
}

// intakeSubmitter posts to the intake of the system's flow.
func (b *bench) intakeSubmitter(ctx context.Context, s system) (submitter, error) {
	ip, config, err := b.service(ctx, s, s.Name, "jobs-intake")
	if err != nil {
		return nil, err
	}
	token, err := b.kubectl.Get(ctx, "-n", s.Name, "create", "token", "submitter", "--audience="+runtimeconfig.TokenAudience, "--duration=24h")
	if err != nil {
		return nil, err
	}
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: config}}
	return func(ctx context.Context, id int, body []byte) error {
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+ip+"/v1/flows/jobs/jobs", bytes.NewReader(body))
		if err != nil {
			return err
		}
		request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(token))
		request.Header.Set("Idempotency-Key", strconv.Itoa(id))
		response, err := client.Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusCreated {
			return fmt.Errorf("the intake answered %s", response.Status)
		}
		return nil
	}, nil
}

// service returns the address of one of Workpulling's Services, and the TLS settings that verify it.
func (b *bench) service(ctx context.Context, s system, namespace, name string) (string, *tls.Config, error) {
	service, err := b.client.CoreV1().Services(namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return "", nil, err
	}
	ca, err := b.client.CoreV1().ConfigMaps(s.Name).Get(ctx, runtimeconfig.CAConfigMapName, metav1.GetOptions{})
	if err != nil {
		return "", nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(ca.Data["ca.crt"]))
	return service.Spec.ClusterIP, &tls.Config{RootCAs: roots, ServerName: name + "." + namespace + ".svc"}, nil
}
