//go:build sources

package sources

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/workpulling/workpulling"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/sidecar/producer"
)

const (
	// envProducer makes the test binary a producer, of the bed in that directory.
	envProducer = "WORKPULLING_TEST_PRODUCER"
	// envSource is the path of the program cmd/source.
	envSource = "WORKPULLING_SOURCE_BIN"
)

func TestMain(m *testing.M) {
	dir := os.Getenv(envProducer)
	if dir == "" {
		os.Exit(m.Run())
	}
	options, err := producerOptions(dir, os.Args[1])
	if err == nil {
		err = producer.Run(context.Background(), options)
	}
	fmt.Fprintln(os.Stderr, "the producer ended:", err)
	os.Exit(1)
}

// process is a program that a test kills and starts again.
type process struct {
	*testkit.Process
	t    *testing.T
	argv []string
	env  []string
	log  string // shared by all starts
}

// startProcess starts a program that ends with the test. A failed test shows the end of its output.
func startProcess(t *testing.T, env []string, argv ...string) *process {
	p := &process{t: t, argv: argv, env: env, log: filepath.Join(t.TempDir(), "log")}
	p.start()
	t.Cleanup(func() {
		p.Kill()
		if t.Failed() {
			t.Logf("%s:\n%s", argv[0], testkit.Tail(p.log))
		}
	})
	return p
}

func (p *process) start() {
	cmd := exec.Command(p.argv[0], p.argv[1:]...)
	cmd.Env = append(os.Environ(), p.env...)
	var err error
	p.Process, err = testkit.StartLogged(cmd, p.log)
	must(p.t, err)
}

func (p *process) crash() {
	p.Kill()
	p.start()
}

// peakMiB returns the most memory that the process has had resident.
func (p *process) peakMiB() int {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.PID()))
	must(p.t, err)
	kib, err := strconv.Atoi(string(regexp.MustCompile(`VmHWM:\s*(\d+)`).FindSubmatch(status)[1]))
	must(p.t, err)
	return kib >> 10
}

// program returns the path of a program that is built beside cmd/source.
func program(t *testing.T, name string) string {
	path := os.Getenv(envSource)
	if path == "" {
		t.Fatal(envSource + " is not set: run make test-sources")
	}
	if name != "source" {
		path = filepath.Join(filepath.Dir(path), name)
	}
	return path
}

func (b *bed) startSourceProcess() *process {
	text, _, err := runtimeconfig.Marshal(b.queue.Document)
	must(b.t, err)
	b.write(b.pod.Path(runtimeconfig.ConfigFile), text)
	// The ports of a pod are fixed, so each process has a loopback address of its own.
	host := fmt.Sprintf("127.77.%d.%d", rand.N(250), 1+rand.N(250))
	return startProcess(b.t, []string{"AWS_EC2_METADATA_DISABLED=true"}, program(b.t, "source"), "--root", b.pod.Root, "--host", host)
}

// survive publishes 10,000 messages while it kills the source, the producer and the broker in turn.
func survive(t *testing.T, broker testBroker, ordered bool) {
	const total, batch, backlog, kills = 10_000, 50, 500, 9
	keys := 0
	if ordered {
		keys = 40
	}
	b := newBed(t, broker.NewQueue(t, ordered), ordered)
	flow := startProcess(t, []string{envProducer + "=" + b.dir}, os.Args[0], b.address)
	reader := b.startSourceProcess()
	// The worker sets the pace, so that the messages last for all kills.
	b.startWorker(16, func(context.Context) error {
		<-time.After(10 * time.Millisecond)
		return nil
	})
	// A publisher that repeats a batch may leave the broker with two copies of a message.
	var repeated []int
	var sent atomic.Int64
	published := make(chan struct{})
	b.start(func(ctx context.Context) {
		defer close(published)
		for next := 0; next < total && ctx.Err() == nil; {
			if next > b.count()+backlog { // each request to moto takes time in proportion to the backlog
				<-time.After(10 * time.Millisecond)
				continue
			}
			if err := b.queue.Publish(numbered(next, next+batch, keys)); err != nil {
				repeated = append(repeated, next/batch)
				<-time.After(100 * time.Millisecond)
				continue
			}
			next = int(sent.Add(batch))
		}
	})
	began := time.Now()
	for kill := range kills {
		b.awaitJobs((kill + 1) * total / (kills + 2))
		t.Logf("kill %d after %s: %d messages are published, and %d have run", kill+1, time.Since(began).Round(time.Second), sent.Load(), b.count())
		switch kill % 3 {
		case 0:
			reader.crash()
		case 1:
			flow.crash()
		default:
			broker.Crash(t)
		}
	}
	b.awaitJobs(total)
	<-published
	b.checkLeft(0)
	// A duplicate would be stored before this message, which comes after the last redelivery.
	b.publishUntilConfirmed(numbered(total, total+1, keys)...)
	var jobs []workpulling.Delivery
	b.until("every message", func() bool {
		jobs = withoutBrokerCopies(b.awaitJobs(0), func(n int) bool { return n == total || slices.Contains(repeated, n/batch) })
		return len(jobs) > total
	})
	checkNumbered(t, jobs, total+1, keys)
	t.Logf("%d messages and %d kills in %s; the last source had at most %d MiB", total, kills, time.Since(began).Round(time.Second), reader.peakMiB())
	if reader.peakMiB() >= 64 {
		t.Error("the source needs 64 MiB or more")
	}
}

func (b *bed) publishUntilConfirmed(messages ...outgoing) {
	b.t.Helper()
	b.until("the broker's confirmation", func() bool { return b.queue.Publish(messages) == nil })
}

// withoutBrokerCopies removes the later jobs of a message that was published twice, if the broker
// gave them other ids than the first.
func withoutBrokerCopies(jobs []workpulling.Delivery, publishedTwice func(n int) bool) []workpulling.Delivery {
	brokerIDs := map[int][]string{}
	return slices.DeleteFunc(jobs, func(job workpulling.Delivery) bool {
		n, _ := strconv.Atoi(string(job.Payload)) // checkNumbered reports another payload
		id, earlier := strings.Split(job.ID, "|")[1], brokerIDs[n]
		brokerIDs[n] = append(earlier, id)
		return len(earlier) > 0 && !slices.Contains(earlier, id) && publishedTwice(n)
	})
}

// stayWithinMemory moves messages of a size, and one that is too large, with the real program.
func stayWithinMemory(t *testing.T, broker testBroker, size, count int) {
	b := newBed(t, broker.NewQueue(t, false), false)
	b.configure(func(d *runtimeconfig.Producer) { d.PayloadMaxBytes = int64(size) })
	b.publishUntilConfirmed(outgoing{ID: "large", Body: bytes.Repeat([]byte("x"), size+1)})
	for n := range count {
		b.publishUntilConfirmed(outgoing{ID: strconv.Itoa(n), Body: bytes.Repeat([]byte("x"), size)})
	}
	b.startProducer()
	b.startWorker(64, nil)
	reader := b.startSourceProcess()
	b.awaitJobs(count)
	t.Logf("%d messages of %d bytes: at most %d MiB", count, size, reader.peakMiB())
	if limit := max(64, 6*size>>20); reader.peakMiB() >= limit { // as docs/design/sources.md says
		t.Errorf("the source needs %d MiB or more", limit)
	}
}
