package sources

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"github.com/go-logr/logr/testr"

	"github.com/workpulling/workpulling"
	app "github.com/workpulling/workpulling/internal/app/source"
	"github.com/workpulling/workpulling/internal/base/atomicfile"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/source"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/sharedsecret"
	"github.com/workpulling/workpulling/sidecar/config"
	"github.com/workpulling/workpulling/sidecar/producer"
)

const (
	flowName   = "orders"
	sourceName = "inbox"
	maxPayload = 4096
	patience   = 2 * time.Minute
)

// bed is a flow and the files of a source's pod.
type bed struct {
	t        *testing.T
	dir      string
	pod      runtimeconfig.Place
	address  string
	flow     runtimeconfig.Producer
	queue    brokerQueue
	producer *producer.Sidecar
	// open replaces the document's adapter.
	open source.Open

	mu   sync.Mutex
	jobs map[int64]workpulling.Delivery // by store sequence
}

func newBed(t *testing.T, queue brokerQueue, strict bool) *bed {
	b := &bed{t: t, dir: t.TempDir(), address: testkit.FreeAddress(t), queue: queue, jobs: map[int64]workpulling.Delivery{}}
	b.pod = runtimeconfig.Place{Root: filepath.Join(b.dir, "pod")}
	secret, err := sharedsecret.Make(identityDir(b.dir), time.Now())
	must(t, err)
	ca, err := os.ReadFile(filepath.Join(string(secret), sharedsecret.CAFile))
	must(t, err)
	token, err := secret.Token(sourceName)
	must(t, err)
	b.write(b.pod.Path(runtimeconfig.CAFile), string(ca))
	b.write(b.pod.Path(runtimeconfig.TokenFile), token)
	b.mount(runtimeconfig.SourceSecretDir, queue.Secret)
	b.mount(runtimeconfig.SourceTLSDir, queue.TLS)
	d := &b.queue.Document
	d.Namespace, d.Name, d.Flow, d.ProducerAddress, d.ProducerHost = "shop", sourceName, flowName, b.address, sharedsecret.ServerName
	b.flow = runtimeconfig.Producer{
		Namespace: "shop", Flow: flowName, FlowUID: "flow-uid", QueueType: "Local", Intake: runtimeconfig.IntakeOpen,
		BacklogJobs: 10_000, BacklogBytes: 1 << 30, StrictKeys: strict, DeduplicationSec: 600, PayloadMaxBytes: maxPayload,
		Sources: []runtimeconfig.ProducerSource{{Name: sourceName, Outbox: d.PostgreSQL != nil}},
	}
	b.configure(func(*runtimeconfig.Producer) {})
	return b
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func identityDir(dir string) string { return filepath.Join(dir, "identity") }

func (b *bed) write(path, content string) {
	must(b.t, os.MkdirAll(filepath.Dir(path), 0o700))
	must(b.t, atomicfile.Write(path, []byte(content), 0o600))
}

// mount writes the files of a Secret.
func (b *bed) mount(dir string, files map[string]string) {
	for name, content := range files {
		b.write(filepath.Join(b.pod.Path(dir), name), content)
	}
}

// configure edits the producer's document.
func (b *bed) configure(edit func(*runtimeconfig.Producer)) {
	edit(&b.flow)
	text, _, err := runtimeconfig.Marshal(b.flow)
	must(b.t, err)
	b.write(filepath.Join(b.dir, "config.json"), text)
}

func producerOptions(dir, address string) (producer.Options, error) {
	authenticator, err := sharedsecret.Dir(identityDir(dir)).Authenticator()
	return producer.Options{
		Log: logr.Discard(), Incarnation: protocol.Incarnation{PodUID: "producer", BootNonce: endpoint.CryptoRandom{}.ID()},
		ConfigFile: filepath.Join(dir, "config.json"), ConfigPoll: 10 * time.Millisecond,
		CAFile: filepath.Join(identityDir(dir), sharedsecret.CAFile), TLSDir: identityDir(dir), DataDir: filepath.Join(dir, "queue"),
		LossFile: filepath.Join(dir, "loss"), HaltFile: filepath.Join(dir, "failure.json"),
		TransportAddress: address, Authenticator: authenticator,
	}, err
}

// start runs a part until stop is called, or the test ends.
func (b *bed) start(run func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var part sync.WaitGroup
	part.Go(func() { run(ctx) })
	stop = func() {
		cancel()
		part.Wait()
	}
	b.t.Cleanup(stop)
	return stop
}

func (b *bed) startProducer() (stop func()) {
	options, err := producerOptions(b.dir, b.address)
	must(b.t, err)
	sidecar, err := producer.New(options)
	must(b.t, err)
	b.producer = sidecar
	return b.start(func(ctx context.Context) {
		if err := sidecar.Run(ctx); err != nil {
			b.t.Error(err)
		}
	})
}

func (b *bed) newLoop(pod string) *source.Loop {
	loop := app.NewLoop(app.Options{
		Log: testr.New(b.t).WithName(pod), Pod: pod,
		SecretDir: b.pod.Path(runtimeconfig.SourceSecretDir), TLSDir: b.pod.Path(runtimeconfig.SourceTLSDir),
		CAFile: b.pod.Path(runtimeconfig.CAFile), TokenFile: b.pod.Path(runtimeconfig.TokenFile),
	}, config.Document[runtimeconfig.Source]{Value: b.queue.Document})
	if b.open != nil {
		loop.Open = b.open
	}
	return loop
}

func (b *bed) startSource(pod string) (stop func()) { return b.start(b.newLoop(pod).Run) }

// startWorker records each job, and then calls handle unless that is nil.
func (b *bed) startWorker(slots int, handle func(context.Context) error) {
	b.start(func(ctx context.Context) {
		_ = workpulling.RunWorker(ctx, func(ctx context.Context, d workpulling.Delivery) error {
			b.mu.Lock()
			b.jobs[d.Sequence] = d
			b.mu.Unlock()
			if handle == nil {
				return nil
			}
			return handle(ctx)
		}, workpulling.WorkerOptions{
			Flows: []workpulling.Flow{{Name: flowName, Address: b.address}}, Identity: workpulling.SharedSecret(identityDir(b.dir), ""),
			Concurrency: slots, DrainTimeout: time.Millisecond,
		})
	})
}

// startAll starts a producer, a source and a worker.
func (b *bed) startAll() {
	b.startProducer()
	b.startSource("first")
	b.startWorker(4, nil)
}

func (b *bed) publish(messages ...outgoing) {
	b.t.Helper()
	must(b.t, b.queue.Publish(messages))
}

func (b *bed) until(what string, condition func() bool) {
	b.t.Helper()
	if !testkit.Await(context.Background(), patience, 10*time.Millisecond, condition) {
		b.t.Fatalf("not within %s: %s; %d jobs ran, and the source is %v", patience, what, b.count(), b.status())
	}
}

// status is the source's as the producer has it.
func (b *bed) status() *pb.SourceStatus {
	if b.producer == nil {
		return nil
	}
	return b.producer.Sources()[0]
}

func (b *bed) stats() endpoint.ProducerStats {
	stats, _ := b.producer.Stats(b.t.Context())
	return stats
}

func (b *bed) awaitReason(reason string) {
	b.t.Helper()
	b.until("the reason "+reason, func() bool { return b.status().GetReason() == reason })
}

func (b *bed) awaitDepth(depth int64) {
	b.t.Helper()
	b.until("the depth", func() bool {
		status := b.status()
		return status.Depth != nil && status.GetDepth() == depth
	})
}

func (b *bed) count() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.jobs)
}

// awaitJobs returns the jobs that ran, in store order, once there are n.
func (b *bed) awaitJobs(n int) (jobs []workpulling.Delivery) {
	b.t.Helper()
	b.until("all jobs", func() bool { return b.count() >= n })
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, job := range b.jobs {
		jobs = append(jobs, job)
	}
	slices.SortFunc(jobs, func(x, y workpulling.Delivery) int { return int(x.Sequence - y.Sequence) })
	return jobs
}
