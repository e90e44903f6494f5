package producer_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/testkit"
)

func TestCallbackAndResultsAreConfiguredWithoutARestart(t *testing.T) {
	testkit.Long(t)
	t.Setenv("CALLBACK_TOKEN", "secret\n")
	var delivered atomic.Int64
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/outcomes" || r.Header.Get("Authorization") != "Bearer secret" {
			w.WriteHeader(http.StatusNotFound)
			return
		}
		delivered.Add(1)
	}))
	defer receiver.Close()
	p := newPod(t)
	p.document.QueueType = "Memory"
	p.configure(nil)
	p.start()
	p.work()
	p.configure(func(d *runtimeconfig.Producer) {
		d.CallbackURL, d.ResultRetentionSec, d.ResultsMaxBytes = receiver.URL+"/mistyped", 600, 1<<20
	})
	_, hash, err := runtimeconfig.Marshal(p.document)
	if err != nil {
		t.Fatal(err)
	}
	p.until("the edit is in force", func() bool { return p.operator.stats().GetConfigHash() == hash })
	if status, body := p.submit("a", "?wait=confirmed"); status >= http.StatusMultipleChoices {
		t.Fatalf("%d: %s", status, body)
	}
	p.until("the operator sees the failure", func() bool {
		s := p.operator.stats()
		return s.GetPendingCallbacks() == 1 && strings.Contains(s.GetCallbackMessage(), "404")
	})
	p.until("the metrics show the failure and the result", func() bool {
		_, text := p.get("http://" + p.options.MetricsAddress + "/metrics")
		return strings.Contains(text, "\nworkpulling_flow_pending_callbacks 1\n") &&
			strings.Contains(text, "\nworkpulling_flow_callback_failing 1\n") && strings.Contains(text, "\nworkpulling_flow_results 1\n")
	})

	p.configure(func(d *runtimeconfig.Producer) { d.CallbackURL = receiver.URL + "/outcomes" })
	p.until("the corrected URL receives the outcome", func() bool {
		s := p.operator.stats()
		return delivered.Load() > 0 && s.GetPendingCallbacks() == 0 && s.GetCallbackMessage() == ""
	})
}

func TestCallbacksWaitForTheirSigningSecret(t *testing.T) {
	t.Parallel()
	secret := "whsec_" + strings.Repeat("a", 32)
	webhook, err := standardwebhooks.NewWebhook(secret)
	if err != nil {
		t.Fatal(err)
	}
	var delivered atomic.Bool
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if err := webhook.Verify(body, r.Header); err != nil {
			t.Error(err)
		}
		delivered.Store(true)
	}))
	defer receiver.Close()
	p := newPod(t)
	p.options.SigningFile = filepath.Join(t.TempDir(), "secret")
	p.document.CallbackURL, p.document.CallbackSecret = runtimeconfig.SignedURLPrefix+receiver.URL, "Secret hook"
	p.configure(nil)
	p.start()
	p.work()
	if status, body := p.submit("a", "?wait=confirmed"); status >= http.StatusMultipleChoices {
		t.Fatalf("%d: %s", status, body)
	}
	p.until("the operator sees the cause", func() bool { return strings.Contains(p.operator.stats().GetCallbackMessage(), "Secret hook") })
	if err := os.WriteFile(p.options.SigningFile, []byte(secret), 0o600); err != nil {
		t.Fatal(err)
	}
	p.until("the outcome is delivered", func() bool { return delivered.Load() && p.operator.stats().GetCallbackMessage() == "" })
}
