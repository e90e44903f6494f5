//go:build sources

package sources

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/transport/transporttest"
)

const defaultConsumer = "workpulling-shop-" + sourceName

const natsConfig = `
server_name: node-%d
listen: %q
max_payload: 9MB
jetstream { store_dir: %q }
tls { cert_file: %q, key_file: %q }
authorization { user: tester, password: secret-of-the-test }
`

// jetStream is one server or a cluster.
type jetStream struct {
	nodes   []*process
	url, ca string
	js      jetstream.JetStream
	stream  string // the latest
}

// startJetStream starts a cluster of the current release.
func startJetStream(t *testing.T) *jetStream { return startNATS(t, program(t, "nats-server"), 3) }

// startOldJetStream starts the system's server, which is 2.9.10 on Debian 12. It is never killed:
// acknowledged messages would be back in the stream, and replicas would diverge.
func startOldJetStream(t *testing.T) *jetStream {
	server, err := exec.LookPath("nats-server")
	if err != nil {
		server = "/usr/sbin/nats-server"
	}
	return startNATS(t, server, 1)
}

func onBothServers(t *testing.T, test func(*testing.T, *jetStream)) {
	t.Run("Current", func(t *testing.T) { test(t, startJetStream(t)) })
	t.Run("Old", func(t *testing.T) { test(t, startOldJetStream(t)) })
}

func startNATS(t *testing.T, server string, nodes int) *jetStream {
	authority := transporttest.NewAuthority(t)
	certificate, key := authority.Issue(t, "localhost")
	j := &jetStream{ca: string(readFile(t, authority.CAFile()))}
	var peers []string
	for range nodes {
		peers = append(peers, testkit.FreeAddress(t))
	}
	routes := `"nats://` + strings.Join(peers, `", "nats://`) + `"`
	var urls []string
	for i, peer := range peers {
		dir, address := t.TempDir(), testkit.FreeAddress(t)
		file := filepath.Join(dir, "nats.conf")
		config := fmt.Appendf(nil, natsConfig, i, address, dir, certificate, key)
		if nodes > 1 {
			config = fmt.Appendf(config, "cluster { name: test, listen: %q, routes: [%s] }", peer, routes)
		}
		must(t, os.WriteFile(file, config, 0o600))
		j.nodes = append(j.nodes, startProcess(t, nil, server, "-c", file))
		urls = append(urls, "nats://"+strings.Replace(address, "127.0.0.1", "localhost", 1))
	}
	j.url = strings.Join(urls, ",")
	conn, err := nats.Connect(j.url, nats.RootCAs(authority.CAFile()), nats.UserInfo("tester", "secret-of-the-test"),
		nats.RetryOnFailedConnect(true), nats.MaxReconnects(-1), nats.ReconnectWait(100*time.Millisecond), nats.ReconnectBufSize(-1))
	must(t, err)
	t.Cleanup(conn.Close)
	j.js, err = jetstream.New(conn)
	must(t, err)
	return j
}

// retry repeats a request while the cluster elects a leader.
func retry(request func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	return testkit.Poll(ctx, 100*time.Millisecond, func() error {
		attempt, cancel := context.WithTimeout(context.Background(), 3*time.Second)
		defer cancel()
		return request(attempt)
	})
}

// Crash kills the leader of the latest stream's consumer, once the node before has caught up.
func (j *jetStream) Crash(t *testing.T) bool {
	var leader int
	must(t, retry(func(ctx context.Context) error {
		consumer, err := j.js.Consumer(ctx, j.stream, defaultConsumer)
		if err != nil {
			return err
		}
		cluster := consumer.CachedInfo().Cluster
		for _, replica := range cluster.Replicas {
			if !replica.Current {
				return fmt.Errorf("%s has not caught up", replica.Name)
			}
		}
		_, err = fmt.Sscanf(cluster.Leader, "node-%d", &leader)
		return err
	}))
	j.nodes[leader].crash()
	return true
}

func (j *jetStream) NewQueue(t *testing.T, _ bool) brokerQueue {
	name := rand.Text()
	if strings.Contains(t.Name(), "Kills") { // other tests run in parallel, and crash nothing
		j.stream = name
	}
	must(t, j.createStream(name, jetstream.WorkQueuePolicy))
	return j.queue(name)
}

func (j *jetStream) createStream(name string, retention jetstream.RetentionPolicy) error {
	return retry(func(ctx context.Context) error {
		_, err := j.js.CreateStream(ctx, jetstream.StreamConfig{
			Name: name, Subjects: []string{name + ".*"}, Replicas: len(j.nodes), Retention: retention, Duplicates: 10 * time.Minute,
		})
		return err
	})
}

// putConsumer creates or edits the source's consumer, as a user would.
func (j *jetStream) putConsumer(stream string, config jetstream.ConsumerConfig) error {
	config.Durable, config.FilterSubject = defaultConsumer, stream+".jobs"
	return retry(func(ctx context.Context) error {
		_, err := j.js.CreateOrUpdateConsumer(ctx, stream, config)
		return err
	})
}

func (j *jetStream) queue(name string) brokerQueue {
	return brokerQueue{
		Document:    runtimeconfig.Source{JetStream: &runtimeconfig.JetStreamSource{URL: j.url, Stream: name, Subjects: []string{name + ".jobs"}}},
		Secret:      map[string]string{"username": "tester", "password": "secret-of-the-test"},
		WrongSecret: map[string]string{"password": "wrong"}, TLS: map[string]string{"ca.crt": j.ca}, EmptyBodies: true,
		Create: func() error { // a source does not create a consumer that it has lost
			return errors.Join(j.createStream(name, jetstream.WorkQueuePolicy), j.putConsumer(name, jetstream.ConsumerConfig{}))
		},
		Delete:  func() error { return j.js.DeleteStream(context.Background(), name) },
		Publish: func(messages []outgoing) error { return j.publish(name+".jobs", messages) },
		Count: func() int {
			stream, err := j.js.Stream(context.Background(), name)
			if err != nil {
				return -1
			}
			return int(stream.CachedInfo().State.Msgs)
		},
	}
}

func (j *jetStream) publish(subject string, messages []outgoing) error {
	for _, m := range messages {
		out := &nats.Msg{Subject: subject, Data: m.Body, Header: nats.Header{}}
		for name, value := range map[string]string{jetstream.MsgIDHeader: m.ID, "Workpulling-Key": m.Key, "Content-Type": m.ContentType} {
			if value != "" {
				out.Header.Set(name, value)
			}
		}
		for name, value := range m.Attributes {
			out.Header.Set(name, value)
		}
		if _, err := j.js.PublishMsg(context.Background(), out); err != nil {
			return err
		}
	}
	return nil
}

func TestJetStreamConforms(t *testing.T) {
	onBothServers(t, func(t *testing.T, j *jetStream) { conform(t, j) })
}

func TestJetStreamSurvivesKills(t *testing.T) {
	t.Run("Plain", func(t *testing.T) { survive(t, startJetStream(t), false) })
	t.Run("Ordered", func(t *testing.T) { survive(t, startJetStream(t), true) })
}

func TestJetStreamStaysWithinMemory(t *testing.T) {
	cluster := startJetStream(t)
	stayWithinMemory(t, cluster, 1<<20, 100)
	stayWithinMemory(t, cluster, 8<<20, 6) // the most that NATS recommends
}

func TestJetStreamRefusesAConsumerThatGivesUp(t *testing.T) {
	cluster := startJetStream(t)
	queue := cluster.NewQueue(t, false)
	queue.Document.JetStream.Consumer = "earlier"
	must(t, retry(func(ctx context.Context) error {
		_, err := cluster.js.CreateConsumer(ctx, queue.Document.JetStream.Stream, jetstream.ConsumerConfig{Durable: "earlier", MaxDeliver: 3})
		return err
	}))
	b := newBed(t, queue, false)
	b.startAll()
	b.awaitReason(runtimeconfig.SourceMisconfigured)
	if message := b.status().GetMessage(); !strings.Contains(message, "max_deliver") {
		t.Errorf("the message does not name the setting: %s", message)
	}
}
