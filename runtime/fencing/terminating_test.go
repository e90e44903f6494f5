package fencing_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/fencing/tokentest"
	"github.com/workpulling/workpulling/runtime/transport"
)

func TestATerminatingWorkerRegistersUntilItsGracePeriodEnds(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		const grace = 4 * time.Hour
		p, dir := newProcess(t), t.TempDir()
		p.stop()
		p = p.start(dir, p.clock)
		advance := func(d time.Duration) {
			synctest.Wait() // a jump during a fetch of the keys would look like clock skew
			p.advance(d)
		}
		stale := p.token("worker")
		advance(61 * time.Minute)
		last, ofLivePod := p.token("worker"), p.token("second")
		claims := func(uid string) tokentest.Claims {
			return tokentest.Bound(issuer, "shop", "app", "worker", uid, p.clock.Now(), time.Hour, audience)
		}
		forged, ofPredecessor := tokentest.ECDSA(t, "first").Sign(t, claims("worker-uid")), p.key().Sign(t, claims("other-uid"))
		expect := func(token string, terminating bool) {
			t.Helper()
			if worker, err := p.guard.AuthenticateWorker(t.Context(), token); err != nil || worker.Terminating != terminating {
				t.Fatalf("got %+v, %v; want Terminating to be %t", worker, err, terminating)
			}
		}
		expect(last, false)

		p.set(func(s *server) {
			s.pods[0].DeletionTimestamp = &metav1.Time{Time: p.clock.Now().Add(grace)}
			s.pods[0].DeletionGracePeriodSeconds = new(int64(grace / time.Second))
		})
		if uid := <-p.terminating; uid != "worker-uid" {
			t.Errorf("%s was reported as terminating", uid)
		}
		expect(last, true)

		advance(3 * time.Hour)
		expect(last, true)
		_, asSubmitter := p.submit(last)
		got := []transport.Label{p.label(stale), p.label(ofLivePod), p.label(ofPredecessor), asSubmitter, p.label(forged)}
		expired := transport.LabelTokenExpired
		if diff := cmp.Diff([]transport.Label{expired, expired, expired, expired, transport.LabelTokenSignature}, got); diff != "" {
			t.Errorf("other expired tokens and uses: %s", diff)
		}

		p.eventually("the deletion is saved", func() bool {
			advance(time.Second)
			return strings.Contains(p.savedSnapshot(dir), "graceEnds")
		})
		p.set(func(s *server) { s.cut = true })
		p.stop()
		p = p.start(dir, p.clock)
		expect(last, true)

		advance(time.Hour + time.Second)
		if got := p.label(last); got != transport.LabelPodTerminating {
			t.Errorf("after the grace period: %q", got)
		}
	})
}

func TestOnlyTheAPIServerProvesThatPodsAreDeleted(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		p := newProcess(t)
		if deleted, err := p.guard.DeletedPods(t.Context(), []string{"worker-uid"}); err != nil || len(deleted) > 0 {
			t.Fatalf("a pod that exists: %v, %v", deleted, err)
		}
		p.mu.Lock()
		p.pods = append(p.pods, pod("uncached", "uncached-uid", "pool")) // without an event
		p.mu.Unlock()
		uids := []string{"worker-uid", "uncached-uid", "deleted-uid"}
		deleted, err := p.guard.DeletedPods(t.Context(), uids)
		if diff := cmp.Diff([]string{"deleted-uid"}, deleted); diff != "" || err != nil {
			t.Error(diff, err)
		}
		p.set(func(s *server) { s.cut = true })
		if deleted, err := p.guard.DeletedPods(t.Context(), uids); err == nil || len(deleted) > 0 {
			t.Errorf("in an outage: %v, %v", deleted, err)
		}
	})
}
