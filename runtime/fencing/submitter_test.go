package fencing_test

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/fencing/tokentest"
	"github.com/workpulling/workpulling/runtime/transport"
)

func submittingPool(name, flow string) *unstructured.Unstructured {
	p := pool(name, flow)
	p.Object["spec"].(map[string]any)["jobsMaySubmit"] = "Enabled"
	return p
}

// newTaskProcess starts a producer whose RBAC refuses everything. All pods have one account, and
// only "worker" is in a pool of the flow that has jobsMaySubmit. dir holds the saved state.
func newTaskProcess(t *testing.T) (p *process, dir string) {
	t.Helper()
	p, dir = newProcess(t), t.TempDir()
	p.stop()
	p.set(func(s *server) {
		marked, web, orphan := pod("marked", "marked-uid", "plain"), pod("web", "web-uid", ""), pod("orphan", "orphan-uid", "pool")
		marked.Annotations = map[string]string{"workpulling.dev/jobs-may-submit": "Enabled"}
		web.OwnerReferences = nil
		orphan.OwnerReferences[0].UID = "of-an-earlier-pool"
		s.pods = []*metav1.PartialObjectMetadata{pod("worker", "worker-uid", "pool"), pod("stranger", "stranger-uid", "foreign"), marked, web, orphan}
		s.pools = []*unstructured.Unstructured{submittingPool("pool", "orders"), submittingPool("foreign", "other"), pool("plain", "orders")}
		s.forbid = true
	})
	p = p.start(dir, p.clock)
	synctest.Wait()
	return p, dir
}

// wantApp fails unless the token may submit as the flow's app.
func (p *process) wantApp(when, token string) {
	p.t.Helper()
	if who, err := p.guard.AuthenticateSubmitter(p.t.Context(), token, transport.VerbCreate); err != nil || !who.App || who.Member {
		p.t.Errorf("%s: got %+v, %v; want the app", when, who, err)
	}
}

func TestOnlyThePodsOfAPoolWithTheFieldSubmitWithoutARole(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		p, _ := newTaskProcess(t)
		for _, name := range []string{"worker", "stranger", "marked", "web", "orphan", "deleted"} {
			for _, verb := range transport.Verbs() {
				want := transport.LabelForbidden
				if name == "worker" && slices.Contains([]string{"create", "get", "browse"}, verb) {
					want = ""
				}
				who, err := p.guard.AuthenticateSubmitter(t.Context(), p.token(name), verb)
				if got := labelOf(t, err); got != want || who.App != (want == "") {
					t.Errorf("%s with the verb %s: got %+v and %q, want %q", name, verb, who, got, want)
				}
			}
		}
		if reads := p.count(pathPools + "/foreign"); reads > 0 {
			t.Errorf("the pool of another flow was read %d times", reads)
		}

		for what, change := range map[string]func(*server){
			"without the field": func(s *server) { s.pools[0] = pool("pool", "orders") },
			"without the pod":   func(s *server) { s.pods = s.pods[1:] },
		} {
			p, _ := newTaskProcess(t)
			token := p.token("worker")
			p.wantApp("at first", token)
			p.set(change)
			p.eventually("the worker is refused "+what, func() bool {
				_, got := p.submit(token)
				return got == transport.LabelForbidden
			})
		}
	})
}

func TestAPoolsRightNeedsAnAllowedAccount(t *testing.T) {
	c := newCluster(t)
	c.mu.Lock()
	c.forbid["create"] = true
	c.mu.Unlock()
	if err := c.dynamic.Tracker().Update(pools, submittingPool("pool", "orders"), "shop"); err != nil {
		t.Fatal(err)
	}
	c.allowed = []string{"app"}
	testkit.EventuallySucceeds(t, func() error {
		_, err := c.guard.AuthenticateSubmitter(t.Context(), "worker/worker-uid/app", "create")
		return err
	})
	_, err := c.guard.AuthenticateSubmitter(t.Context(), "worker/worker-uid/other", "create")
	if err == nil || !strings.Contains(err.Error(), "spec.allowedServiceAccounts") {
		t.Errorf("another account: %v", err)
	}
}

func TestAPoolSubmitsThroughAnOutageAndARestart(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		p, dir := newTaskProcess(t)
		token, ofPlainPool := p.token("worker"), p.token("marked")
		p.eventually("the pool is saved", func() bool {
			p.advance(time.Second)
			return strings.Contains(p.savedSnapshot(dir), "jobsMaySubmit")
		})
		p.set(func(s *server) { s.cut = true })
		p.wantApp("for the first time, in an outage", token)
		p.stop()
		p = p.start(dir, p.clock)
		p.wantApp("after a restart", token)
		if _, got := p.submit(ofPlainPool); got != transport.LabelUnavailable {
			t.Errorf("a pool without the field: %q", got)
		}
		synctest.Wait()
		p.advance(2 * time.Hour)
		p.wantApp("with a token that could not be renewed", token)
		if _, got := p.submit(ofPlainPool); got != transport.LabelTokenExpired {
			t.Errorf("an expired token of a pool without the field: %q", got)
		}
	})
}

func TestAPoolSubmitsUntilTheGracePeriodEnds(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		const grace = 4 * time.Hour
		p, _ := newTaskProcess(t)
		stale := p.token("worker")
		p.advance(61 * time.Minute)
		last := p.token("worker")
		p.set(func(s *server) {
			s.pods[0].DeletionTimestamp = &metav1.Time{Time: p.clock.Now().Add(grace)}
			s.pods[0].DeletionGracePeriodSeconds = new(int64(grace / time.Second))
		})
		<-p.terminating
		p.wantApp("when the deletion begins", last)
		synctest.Wait()
		p.advance(3 * time.Hour)
		p.wantApp("after the token has expired", last)
		if _, got := p.submit(stale); got != transport.LabelTokenExpired {
			t.Errorf("with a token that had been renewed: %q", got)
		}
		synctest.Wait()
		p.advance(time.Hour + time.Second)
		for token, want := range map[string]transport.Label{last: transport.LabelTokenExpired, p.token("worker"): transport.LabelForbidden} {
			if _, got := p.submit(token); got != want {
				t.Errorf("after the grace period: %q, want %q", got, want)
			}
		}
	})
}

func TestAPodThatCannotBeReadIsToldToRetry(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		p, _ := newTaskProcess(t)
		p.mu.Lock()
		p.answers[pathPods+"/new"] = http.StatusInternalServerError
		p.mu.Unlock()
		if _, got := p.submit(p.token("new")); got != transport.LabelUnavailable {
			t.Errorf("got %q", got)
		}
	})
}

func TestDenialNamesTheRemedy(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		p, _ := newTaskProcess(t)
		ofFront := p.key().Sign(t, tokentest.Bound(issuer, "front", "web", "web", "web-uid", p.clock.Now(), time.Hour, audience))
		for _, c := range []struct{ token, verb, remedy string }{
			{"opaque", "create", ""},
			{p.token("worker"), "cancel", "; that takes a Role with this verb"},
			{ofFront, "create", "; run `workpulling connect orders -n shop --app-namespace front --deployment NAME`"},
			{p.token("web"), "browse", "; run `workpulling connect orders -n shop --deployment NAME`"},
			{p.token("stranger"), "get", "; run `workpulling connect orders -n shop --pool foreign`"},
			{p.token("marked"), "create", "; set `jobsMaySubmit: Enabled` in the spec of the WorkerPool plain"},
		} {
			want := " may not " + c.verb + " workpullingflows/jobs of orders in namespace shop" + c.remedy
			for range 2 { // the second refusal is cached
				_, err := p.guard.AuthenticateSubmitter(t.Context(), c.token, c.verb)
				if refusal, ok := errors.AsType[*transport.Refusal](err); !ok || !strings.HasSuffix(refusal.Reason, want) {
					t.Errorf("got %v, want the ending %q", err, want)
				}
			}
		}
	})
}
