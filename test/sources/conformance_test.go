//go:build sources

package sources

import (
	"bytes"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/source"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/transport/transporttest"
)

// conform is the conformance suite of an adapter.
func conform(t *testing.T, broker testBroker) {
	for _, c := range []struct {
		name    string
		ordered bool
		test    func(*testing.T, *bed)
	}{
		{"PassesTheMessageThrough", false, passesTheMessageThrough},
		{"ReportsDepthAndReadsOneJobAhead", false, reportsDepthAndReadsOneJobAhead},
		{"StoresEqualBodiesTwice", false, storesEqualBodiesTwice},
		{"SetsAsideWhatCannotBeAJob", false, setsAsideWhatCannotBeAJob},
		{"SetsAsideWithoutBlockingOtherKeys", true, setsAsideWithoutBlockingOtherKeys},
		{"HealsAfterWrongCredentials", false, healsAfterWrongCredentials},
		{"HealsAfterAWrongCA", false, healsAfterAWrongCA},
		{"HealsAfterTheQueueIsRecreated", false, healsAfterTheQueueIsRecreated},
		{"KeepsOrderThroughARollout", true, keepsOrderThroughARollout},
		{"RedeliversInOrderAfterClose", true, redeliversInOrderAfterClose},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.test(t, newBed(t, broker.NewQueue(t, c.ordered), c.ordered))
		})
	}
}

func passesTheMessageThrough(t *testing.T, b *bed) {
	const parent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
	body := []byte(`{"name": "Zoë \"\\n"}`)
	b.startAll()
	b.publish(outgoing{ID: "1", ContentType: "application/json", Body: body, Attributes: map[string]string{
		"Tenant-Id": "shop 4", "traceparent": parent, "Workpulling-Priority": "high",
	}})
	job := b.awaitJobs(1)[0]
	if !bytes.Equal(job.Payload, body) {
		t.Errorf("the payload is %q, want %q", job.Payload, body)
	}
	for name, want := range map[string]string{
		"content-type": "application/json", "ce-tenantid": "shop 4", "traceparent": parent, protocol.HeaderPriority: "high",
	} {
		if got := job.Headers[name]; got != want {
			t.Errorf("the header %s is %q, want %q", name, got, want)
		}
	}
	if b.queue.EmptyBodies {
		b.publish(outgoing{ID: "2"})
		if job := b.awaitJobs(2)[1]; len(job.Payload) > 0 {
			t.Errorf("an empty message has the payload %q", job.Payload)
		}
	}
}

func reportsDepthAndReadsOneJobAhead(t *testing.T, b *bed) {
	b.publish(numbered(0, 50, 0)...)
	b.startProducer()
	b.startSource("first")
	b.until("one stored job, and 49 at the broker", func() bool {
		stats := b.stats()
		return stats.Accepted == 1 && b.status().GetDepth() == 49 && stats.WantedSlots == 50
	})
	b.startWorker(2, nil)
	checkNumbered(t, b.awaitJobs(50), 50, 0)
	b.awaitDepth(0)
	b.checkLeft(0)
}

// checkLeft waits until the broker has n messages, if its fixture can tell.
func (b *bed) checkLeft(n int) {
	b.t.Helper()
	b.until("the broker's own count", func() bool { return b.queue.Count == nil || b.queue.Count() == n })
}

func storesEqualBodiesTwice(_ *testing.T, b *bed) {
	b.startAll()
	b.publish(outgoing{ID: "1", Body: []byte("same")}, outgoing{ID: "2", Body: []byte("same")})
	b.publish(outgoing{Body: []byte("same")}, outgoing{Body: []byte("same")})
	b.awaitJobs(4)
}

func setsAsideWhatCannotBeAJob(t *testing.T, b *bed) {
	b.publish(
		outgoing{ID: "large", Body: bytes.Repeat([]byte("x"), maxPayload+1)},
		outgoing{ID: "option", Body: []byte("x"), Attributes: map[string]string{"workpulling-delay": "soon"}},
	)
	b.publish(numbered(0, 20, 0)...)
	b.startAll()
	checkNumbered(t, b.awaitJobs(20), 20, 0)
	b.until("two messages set aside", func() bool { return b.status().GetSetAside() == 2 })
	b.awaitDepth(0)
	if text := b.status().GetSetAsideMessage(); !strings.Contains(text, "workpulling-delay") && !strings.Contains(text, "maxBytes") {
		t.Errorf("the report does not name the cause: %q", text)
	}
	b.checkLeft(2)
	if refused := b.stats().Dropped[string(protocol.RefusedInvalid)]; refused > 1 {
		t.Errorf("the producer refused %d submissions: a message is retried at once", refused)
	}
}

func setsAsideWithoutBlockingOtherKeys(t *testing.T, b *bed) {
	b.publish(outgoing{ID: "large", Key: "other", Body: bytes.Repeat([]byte("x"), maxPayload+1)})
	b.publish(numbered(0, 20, 2)...)
	b.startAll()
	checkNumbered(t, b.awaitJobs(20), 20, 2)
	b.until("one message set aside", func() bool { return b.status().GetSetAside() == 1 })
}

// heals starts a source with wrong files, and then corrects them.
func heals(t *testing.T, b *bed, dir string, wrong, right map[string]string, reason string) {
	b.mount(dir, wrong)
	b.publish(numbered(0, 1, 0)...)
	b.startAll()
	b.awaitReason(reason)
	status := b.status()
	if status.Depth != nil {
		t.Errorf("the depth is %d, want unknown", status.GetDepth())
	}
	if password := wrong["password"]; password != "" && strings.Contains(status.GetMessage(), password+"@") {
		t.Errorf("the message has the password: %s", status.GetMessage())
	}
	b.mount(dir, right)
	b.awaitJobs(1)
	b.awaitReason(runtimeconfig.SourceReading)
}

func healsAfterWrongCredentials(t *testing.T, b *bed) {
	if b.queue.WrongSecret == nil {
		t.Skip("the server checks no credentials")
	}
	heals(t, b, runtimeconfig.SourceSecretDir, b.queue.WrongSecret, b.queue.Secret, runtimeconfig.SourceCredentialsRefused)
}

func healsAfterAWrongCA(t *testing.T, b *bed) {
	if b.queue.TLS == nil {
		t.Skip("the server has no TLS")
	}
	other, err := os.ReadFile(transporttest.NewAuthority(t).CAFile())
	must(t, err)
	heals(t, b, runtimeconfig.SourceTLSDir, map[string]string{"ca.crt": string(other)}, b.queue.TLS, runtimeconfig.SourceTLSFailed)
}

func healsAfterTheQueueIsRecreated(t *testing.T, b *bed) {
	b.startAll()
	b.publish(outgoing{Body: []byte("first of its queue")})
	b.awaitJobs(1)
	b.until("the acknowledgement", func() bool { return b.status().GetStoredTotal() == 1 })
	must(t, b.queue.Delete())
	b.awaitReason(runtimeconfig.SourceQueueNotFound)
	must(t, b.queue.Create())
	b.publish(outgoing{Body: []byte("first of its queue")})
	b.awaitJobs(2)
}

func keepsOrderThroughARollout(t *testing.T, b *bed) {
	const total, keys = 300, 5
	b.publish(numbered(0, total/2, keys)...)
	b.startProducer()
	stopFirst := b.startSource("first")
	b.awaitReason(runtimeconfig.SourceReading)
	b.startSource("second")
	b.startWorker(4, nil)
	b.awaitJobs(total / 6)
	if pod := b.status().GetPodName(); pod != "first" {
		t.Errorf("the active pod is %q, want the first", pod)
	}
	stopFirst()
	b.publish(numbered(total/2, total, keys)...)
	checkNumbered(t, b.awaitJobs(total), total, keys)
}

func redeliversInOrderAfterClose(t *testing.T, b *bed) {
	b.publish(numbered(0, 6, 1)...)
	loop := b.newLoop("first")
	// read returns the ids and bodies of n messages. It holds them, or acknowledges each.
	read := func(n int, acknowledge bool) (got []string) {
		reader, err := loop.Open(t.Context(), source.Settings{Files: loop.Files, Log: loop.Log, Strict: true, MaxPayload: maxPayload})
		must(t, err)
		defer reader.Close()
		for deadline := time.Now().Add(patience); len(got) < n && time.Now().Before(deadline); {
			limit := source.Limit{Messages: min(3, n-len(got)), Bytes: 1 << 20}
			messages, err := reader.Receive(t.Context(), limit)
			must(t, err)
			if len(messages) > limit.Messages {
				t.Fatalf("received %d messages, above the limit of %d", len(messages), limit.Messages)
			}
			for _, m := range messages {
				got = append(got, string(m.Body)+" "+m.Generation+" "+m.ID)
			}
			if len(messages) == 0 {
				continue
			}
			must(t, reader.Keep(t.Context(), messages))
			if acknowledge {
				must(t, reader.Ack(t.Context(), messages))
			}
		}
		return got
	}
	first, second := read(3, false), read(6, true)
	if len(second) != 6 {
		t.Fatalf("received %q, want six messages", second)
	}
	if diff := cmp.Diff(first, second[:3]); diff != "" {
		t.Errorf("the second reader's first messages differ:\n%s", diff)
	}
}
