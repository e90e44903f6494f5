package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/test/integration/audit"
)

// finishTimeout is how long after the drain or the last arrival a job may take to complete before it counts as lost.
const finishTimeout = 8 * time.Minute

// run plays the trace through all systems at once, until every job is complete and every pod gone.
func (b *bench) run(ctx context.Context, t trace) (*record, error) {
	r := &record{Scenario: b.scenario, Trace: t}
	for _, s := range b.systems {
		b.recorder.with(s.Name, func(h *history, _ time.Duration) { r.Systems = append(r.Systems, h) })
	}
	// The autoscalers are created together, so that they read their metrics at the same moments.
	if err := b.applyAutoscalers(ctx); err != nil {
		return nil, err
	}
	start, lastEvent := b.recorder.begin(), t.Drain
	ctx, finish := context.WithCancel(ctx)
	defer finish()
	group, ctx := errgroup.WithContext(ctx)
	for _, s := range b.systems {
		own := *cmp.Or(s.Trace, &t)
		lastEvent = max(lastEvent, own.Jobs[len(own.Jobs)-1].Arrival)
		group.Go(func() error { return b.submit(ctx, s, own, start) })
		if t.Rollout > 0 {
			group.Go(func() error { return b.rollOut(ctx, s, start.Add(t.Rollout)) })
		}
		if s.Kind == kindJob {
			group.Go(func() error { return b.dispatchJobs(ctx, s) })
		}
	}
	group.Go(func() error {
		if err := sleepUntil(ctx, start.Add(t.Drain)); err != nil || t.Drain == 0 {
			return err
		}
		say("draining %s", drainedNode)
		// It does not wait for the evicted pods, whose ends are recorded anyway.
		return b.kubectl.Do(ctx, "drain", drainedNode, "--delete-emptydir-data", "--skip-wait-for-delete-timeout=1")
	})
	group.Go(func() error {
		defer finish()
		return b.awaitEnd(ctx, t, start, lastEvent)
	})
	err := group.Wait()
	b.recorder.stop()
	if err != nil {
		return nil, err
	}
	r.End = time.Since(start)
	requests, err := readAuditLog(b.auditLog(), start)
	for _, h := range r.Systems {
		h.Writes = countWrites(requests, h.System.Name)
	}
	return r, err
}

func (b *bench) applyAutoscalers(ctx context.Context) error {
	var documents []string
	for _, s := range b.systems {
		name := "autoscaler"
		if s.KEDA {
			name = "ScaledObject"
		} else if !s.HPA {
			continue
		}
		text, err := render(name, b.values(s))
		if err != nil {
			return err
		}
		documents = append(documents, text)
	}
	if len(documents) == 0 {
		return nil
	}
	return b.kubectl.Apply(ctx, strings.Join(documents, "---"))
}

func (b *bench) submit(ctx context.Context, s system, t trace, start time.Time) error {
	for _, j := range t.Jobs {
		body, err := json.Marshal(j)
		if err != nil {
			return err
		}
		if err := sleepUntil(ctx, start.Add(j.Arrival)); err != nil {
			return err
		}
		if err := b.submitters[s.Name](ctx, j.ID, body); err != nil {
			return fmt.Errorf("submitting job %d to %s: %w", j.ID, s.Name, err)
		}
		b.recorder.with(s.Name, func(h *history, _ time.Duration) { h.Submitted++ })
	}
	return nil
}

// rollOut changes a variable in the pod template. Running Jobs finish, and later ones get the change.
func (b *bench) rollOut(ctx context.Context, s system, at time.Time) error {
	if err := sleepUntil(ctx, at); err != nil {
		return err
	}
	b.version.Store(1)
	if s.Kind == kindJob {
		return nil
	}
	say("rolling out: %s", s.Title)
	return b.kubectl.Do(ctx, "-n", s.Name, "patch", s.Kind, "workers", "--type=json", "-p",
		`[{"op": "replace", "path": "/spec/template/spec/containers/0/env/0/value", "value": "1"}]`)
}

// awaitEnd prints progress. After finishTimeout it returns nil too: the accounting names lost jobs.
func (b *bench) awaitEnd(ctx context.Context, t trace, start time.Time, lastEvent time.Duration) error {
	polls := 0
	return wait.PollUntilContextCancel(ctx, time.Second, false, func(context.Context) (bool, error) {
		var states []string
		elapsed := time.Since(start)
		busy := elapsed < t.Drain
		for _, s := range b.systems {
			b.recorder.with(s.Name, func(h *history, now time.Duration) {
				pods := h.podsAt(now)
				busy = busy || pods > 0 || h.unfinished() > 0 || h.Submitted < len(cmp.Or(s.Trace, &t).Jobs)
				states = append(states, fmt.Sprintf("%s %d/%d", s.Name, h.unfinished(), pods))
			})
		}
		if polls++; polls%10 == 0 {
			say("%3.0f s, unfinished jobs/pods: %s", elapsed.Seconds(), strings.Join(states, ", "))
		}
		return !busy || elapsed > lastEvent+finishTimeout+b.window, nil
	})
}

func sleepUntil(ctx context.Context, at time.Time) error {
	backoff.Sleep(ctx, time.Until(at))
	return ctx.Err()
}

func readAuditLog(path string, since time.Time) ([]audit.Request, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	var requests []audit.Request
	for entries := json.NewDecoder(file); ; {
		var r audit.Request
		// The API server may be writing the last entry.
		if err := entries.Decode(&r); errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return requests, nil
		} else if err != nil {
			return nil, fmt.Errorf("reading %s: %w", path, err)
		}
		if !r.At.Before(since) {
			requests = append(requests, r)
		}
	}
}
