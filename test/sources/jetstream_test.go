//go:build sources

package sources

import (
	"context"
	"crypto/rand"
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
	"github.com/workpulling/workpulling/internal/source/sourcetest"
	"github.com/workpulling/workpulling/runtime/transport/transporttest"
)

const natsConfig = `
server_name: node-%d
listen: %q
max_payload: 9MB
jetstream { store_dir: %q }
tls { cert_file: %q, key_file: %q }
authorization { user: tester, password: secret-of-the-test }
cluster { name: test, listen: %q, routes: [%s] }
`

// jetStream is a cluster of three nodes.
type jetStream struct {
	nodes   []*process
	url, ca string
	js      jetstream.JetStream
	stream  string // the latest
}

func startJetStream(t *testing.T) *jetStream {
	server, err := exec.LookPath("nats-server")
	if err != nil {
		server = "/usr/sbin/nats-server"
	}
	authority := transporttest.NewAuthority(t)
	certificate, key := authority.Issue(t, "localhost")
	j := &jetStream{ca: string(readFile(t, authority.CAFile()))}
	peers := []string{transporttest.FreeAddress(t), transporttest.FreeAddress(t), transporttest.FreeAddress(t)}
	routes := `"nats://` + strings.Join(peers, `", "nats://`) + `"`
	var urls []string
	for i, peer := range peers {
		dir, address := t.TempDir(), transporttest.FreeAddress(t)
		file := filepath.Join(dir, "nats.conf")
		must(t, os.WriteFile(file, fmt.Appendf(nil, natsConfig, i, address, dir, certificate, key, peer, routes), 0o600))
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
func retry(request func(context.Context) error) (err error) {
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); <-time.After(100 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
		err = request(ctx)
		if cancel(); err == nil {
			break
		}
	}
	return err
}

// Crash kills the leader of the latest stream's consumer, once the node before has caught up.
func (j *jetStream) Crash(t *testing.T) bool {
	var leader int
	must(t, retry(func(ctx context.Context) error {
		consumer, err := j.js.Consumer(ctx, j.stream, "workpulling-shop-"+sourceName)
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

func (j *jetStream) NewQueue(t *testing.T, _ bool) sourcetest.Queue {
	name := rand.Text()
	if !strings.Contains(t.Name(), "Conforms") { // whose cases run in parallel, and crash nothing
		j.stream = name
	}
	queue := sourcetest.Queue{
		Document:    runtimeconfig.Source{JetStream: &runtimeconfig.JetStreamSource{URL: j.url, Stream: name, Subjects: []string{name + ".jobs"}}},
		Secret:      map[string]string{"username": "tester", "password": "secret-of-the-test"},
		WrongSecret: map[string]string{"password": "wrong"}, TLS: map[string]string{"ca.crt": j.ca}, EmptyBodies: true,
		Create: func() error {
			return retry(func(ctx context.Context) error {
				_, err := j.js.CreateStream(ctx, jetstream.StreamConfig{
					Name: name, Subjects: []string{name + ".*"}, Replicas: 3, Retention: jetstream.WorkQueuePolicy, Duplicates: 10 * time.Minute,
				})
				return err
			})
		},
		Delete:  func() error { return j.js.DeleteStream(context.Background(), name) },
		Publish: func(messages []sourcetest.Outgoing) error { return j.publish(name+".jobs", messages) },
		Count: func() int {
			stream, err := j.js.Stream(context.Background(), name)
			if err != nil {
				return -1
			}
			return int(stream.CachedInfo().State.Msgs)
		},
	}
	must(t, queue.Create())
	return queue
}

func (j *jetStream) publish(subject string, messages []sourcetest.Outgoing) error {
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

func TestJetStreamConforms(t *testing.T) { conform(t, startJetStream(t)) }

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
		_, err := cluster.js.CreateConsumer(ctx, cluster.stream, jetstream.ConsumerConfig{Durable: "earlier", MaxDeliver: 3})
		return err
	}))
	b := newBed(t, queue, false)
	b.startAll()
	b.awaitReason(runtimeconfig.SourceMisconfigured)
	if message := b.status().GetMessage(); !strings.Contains(message, "max_deliver") {
		t.Errorf("the message does not name the setting: %s", message)
	}
}
