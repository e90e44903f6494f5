package intake_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/sidecar/intake"
)

func keyedLine(id, key string) string {
	return fmt.Sprintf(`{"specversion":"1.0","id":%q,"source":"/s","type":"t","data":"x","workpullingkey":%q}`+"\n", id, key)
}

func oneJobForEachKey(p *endpoint.ProducerOptions, _ *intake.Options) { p.Config.KeyMaxJobs = 1 }

func TestOnlyAFullKeyIsRefused(t *testing.T) {
	w := newWorld(t, oneJobForEachKey)
	lines := keyedLine("a1", "a") + keyedLine("a2", "a") + keyedLine("b1", "b")
	answers := w.send("POST", jobs, lines, "Content-Type", ndjson).lines(t)
	if want := "1:201 2:429 3:201"; told(answers) != want {
		t.Fatalf("got %s, want %s", told(answers), want)
	}
	if p := answers[1].Problem; !strings.HasSuffix(p.Type, "/key-full") || p.RetryAfterSeconds != 1 {
		t.Errorf("problem: %+v", p)
	}
	again := w.send("POST", jobs, lines, "Content-Type", ndjson).lines(t)
	if want := "1:200 2:429 3:200"; told(again) != want {
		t.Errorf("repeated: got %s, want %s", told(again), want)
	}
}

func TestNoLineOvertakesARefusedLineOfItsKey(t *testing.T) {
	w := newWorld(t, oneJobForEachKey)
	c := w.converse(t, w.server.Client(), w.server.URL, "")
	line := 0
	submit := func(id string, status int) {
		t.Helper()
		line++
		c.say(keyedLine(id, "a"))
		c.hearStatus(line, status)
	}
	confirmed := func(n uint64) { w.until("the key has room", func() bool { return w.stats().Confirmed == n }) }
	submit("a1", http.StatusCreated)
	submit("a2", http.StatusTooManyRequests)
	w.work(confirm)
	confirmed(1)
	submit("a3", http.StatusTooManyRequests)
	submit("a1", http.StatusOK)
	submit("a2", http.StatusCreated)
	confirmed(2)
	submit("a3", http.StatusCreated)
}
