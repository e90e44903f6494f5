package console

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"k8s.io/utils/clock"

	"github.com/workpulling/workpulling/internal/testkit"
)

// slowFlow answers with the number of the question, after a delay.
type slowFlow struct {
	cache *cache
	cost  cost
	delay time.Duration
	loads atomic.Int64
}

func withSlowFlow(t *testing.T, cost cost, delay time.Duration, test func(*testing.T, *slowFlow)) {
	t.Helper()
	testkit.Synctest(t, func(t *testing.T) {
		f := &slowFlow{cache: newCache(clock.RealClock{}), cost: cost, delay: delay}
		defer f.cache.close()
		test(t, f)
	})
}

func (f *slowFlow) page() answer[int64] {
	ctx, cancel := context.WithTimeout(context.Background(), pageTimeout)
	defer cancel()
	return cached(ctx, f.cache, cacheKey{flow: "a"}, f.cost, func(ctx context.Context) (int64, error) {
		n := f.loads.Add(1)
		select {
		case <-time.After(f.delay):
			return n, nil
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	})
}

func (f *slowFlow) pollFromTabs(tabs int, length time.Duration) {
	var group sync.WaitGroup
	end := time.Now().Add(length)
	for tab := range tabs {
		group.Go(func() {
			for <-time.After(time.Duration(tab) * refreshInterval / time.Duration(tabs)); time.Now().Before(end); <-time.After(refreshInterval) {
				f.page()
			}
		})
	}
	group.Wait()
}

func TestTabsShareOnePoll(t *testing.T) {
	withSlowFlow(t, lookup, time.Millisecond, func(t *testing.T, f *slowFlow) {
		f.pollFromTabs(10, time.Minute)
		<-time.After(time.Hour) // without a tab
		if got := f.loads.Load(); got < 25 || got > 30 {
			t.Errorf("%d loads in a minute, want one about every %s", got, refreshInterval)
		}
	})
}

func TestScansTakeAFiftiethOfTheTime(t *testing.T) {
	withSlowFlow(t, scan, time.Second, func(t *testing.T, f *slowFlow) {
		f.pollFromTabs(3, 500*time.Second)
		if got := f.loads.Load(); got != 10 {
			t.Errorf("%d scans of a second in 500 s, want 10", got)
		}
	})
}

func TestPageDoesNotWaitForASlowAnswer(t *testing.T) {
	withSlowFlow(t, lookup, time.Second, func(t *testing.T, f *slowFlow) {
		for _, step := range []struct {
			after time.Duration
			want  answer[int64]
		}{
			{0, answer[int64]{Err: errLoading}},
			{time.Second, answer[int64]{Value: 1}},
			{refreshInterval, answer[int64]{Value: 1}}, // stands in for the second
			{time.Second, answer[int64]{Value: 2}},
			{time.Minute, answer[int64]{Err: errLoading}}, // the second is too old to stand in
		} {
			<-time.After(step.after)
			start := time.Now()
			if got := f.page(); got != step.want || time.Since(start) > pageTimeout {
				t.Errorf("got %v after %s, want %v", got, time.Since(start), step.want)
			}
		}
	})
}

func TestSilentFlowBecomesAnError(t *testing.T) {
	withSlowFlow(t, lookup, time.Hour, func(t *testing.T, f *slowFlow) {
		f.page()
		<-time.After(lookup.timeout())
		if got := f.page(); !errors.Is(got.Err, context.DeadlineExceeded) {
			t.Errorf("got %v", got)
		}
	})
}

func TestActionDiscardsALoadThatBeganBeforeIt(t *testing.T) {
	withSlowFlow(t, scan, time.Second, func(t *testing.T, f *slowFlow) {
		f.page()
		f.cache.expire("a")
		f.page()
		<-time.After(time.Second)
		if got := f.page(); got.Value != 2 {
			t.Errorf("got %v, want the second load", got)
		}
	})
}
