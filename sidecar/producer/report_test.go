package producer

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/fencing"
	"github.com/workpulling/workpulling/runtime/jobs"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/queue"
)

// The operator tells failures apart by their code, whatever their text says.
func TestReportNamesTheFailure(t *testing.T) {
	for name, tc := range map[string]struct {
		stage delivery.Stage
		cause error
		want  string
	}{
		"fenced":           {delivery.StageStore, fmt.Errorf("storing: %w", queue.ErrFenced), runtimeconfig.FailureFenced},
		"conflict":         {delivery.StageAccept, fmt.Errorf("accepting: %w", queue.ErrConflict), runtimeconfig.FailureConflict},
		"newer format":     {delivery.StageLoad, fmt.Errorf("opening the queue: %w", queue.ErrUnsupportedFormat), runtimeconfig.FailureFormat},
		"corrupt row":      {delivery.StageProtocol, fmt.Errorf("%w: stored job 7 is not readable", queue.ErrConflict), runtimeconfig.FailureProtocol},
		"words of a cause": {delivery.StageConfirm, errors.New("the disk is fenced off after a conflict"), ""},
		"no cause":         {delivery.StageConfirm, nil, ""},
	} {
		t.Run(name, func(t *testing.T) {
			stats := endpoint.ProducerStats{Failure: &delivery.Failed{Stage: tc.stage, Cause: tc.cause}}
			got := jobs.Report(stats)
			if got.FailureStage != string(tc.stage) || got.FailureCode != tc.want {
				t.Errorf("stage %q, code %q; want %q, %q", got.FailureStage, got.FailureCode, tc.stage, tc.want)
			}
		})
	}
}

func TestReportTellsOfWhatMayHeal(t *testing.T) {
	for name, tc := range map[string]struct {
		stats             endpoint.ProducerStats
		stage, wantReason string
	}{
		"it delivers": {},
		"loading fails": {
			stats: endpoint.ProducerStats{Stats: delivery.Stats{LoadFailing: true, QueueError: "no such volume"}},
			stage: "Load", wantReason: "no such volume",
		},
		"a confirmation cannot be written": {
			stats: endpoint.ProducerStats{Stats: delivery.Stats{IsolatedConfirms: 2, QueueError: "input/output error"}},
			stage: "Confirm", wantReason: "confirmations cannot be written: input/output error",
		},
		"and now the others are": {
			stats: endpoint.ProducerStats{Stats: delivery.Stats{IsolatedConfirms: 2}},
			stage: "Confirm", wantReason: "confirmations cannot be written",
		},
	} {
		t.Run(name, func(t *testing.T) {
			got := jobs.Report(tc.stats)
			if got.FailureStage != tc.stage || got.FailureCode != "" || got.FailureReason != tc.wantReason {
				t.Errorf("stage %q, code %q, reason %q; want %q and %q", got.FailureStage, got.FailureCode, got.FailureReason, tc.stage, tc.wantReason)
			}
		})
	}
}

// What is not known yet is not told: it would be an alarm at each start.
func TestAStandbyIsSilentBeforeItHasAskedTheQueue(t *testing.T) {
	q := newLazyQueue(func(context.Context, time.Duration) (queue.FeatureQueue, error) {
		return nil, errors.New("password authentication failed")
	})
	m := &member{log: logr.Discard(), shared: true, queue: q}
	m.init(fencing.CandidateConfig{})
	if told, err := m.report(t.Context(), runtimeconfig.Producer{}, ""); err == nil {
		t.Fatalf("it told %v", told)
	}
	m.readOwner(t.Context())
	told, err := m.report(t.Context(), runtimeconfig.Producer{}, "")
	if err != nil || told.GetQueueAvailable() || !strings.Contains(told.GetQueueMessage(), "password authentication failed") {
		t.Errorf("it told %v, error %v", told, err)
	}
}

func TestAReportKeepsTheCauseOfAFailedLoad(t *testing.T) {
	type queueState struct {
		Available     bool
		Code, Message string
	}
	available, noMemory := queueState{Available: true}, queueState{Code: runtimeconfig.QueueNoMemory, Message: "load failed"}
	for name, tc := range map[string]struct {
		otherCause bool
		later      func(*view, *protocolv1.FlowStats)
		want       queueState
	}{
		"while standing by": {want: noMemory},
		"of any cause":      {otherCause: true, want: queueState{Message: "load failed"}},
		"during the next attempt": {want: noMemory, later: func(_ *view, s *protocolv1.FlowStats) {
			s.State, s.Epoch = runtimeconfig.StateLoading, 0
		}},
		"until this member loads": {want: available, later: func(_ *view, s *protocolv1.FlowStats) {
			s.State, s.Epoch = runtimeconfig.StateRunning, 4
		}},
		"until another member loads": {want: available, later: func(v *view, _ *protocolv1.FlowStats) { v.epoch++ }},
		"until the owner answers":    {want: available, later: func(v *view, _ *protocolv1.FlowStats) { v.alive = true }},
		"unless the queue fails": {want: queueState{Message: "no route"}, later: func(_ *view, s *protocolv1.FlowStats) {
			s.QueueAvailable, s.QueueMessage = false, "no route"
		}},
	} {
		t.Run(name, func(t *testing.T) {
			m := &member{log: logr.Discard()}
			m.init(fencing.CandidateConfig{})
			m.candidate.OwnerRead(m.now(), queue.Owner{Epoch: 3}, nil)
			m.view.Store(&view{epoch: 3})
			stats := endpoint.ProducerStats{QueueMessage: "load failed", QueueLacksMemory: !tc.otherCause}
			if !m.termIsOver(&leaderTerm{}, stats, 0, 0) {
				t.Fatal("the member keeps its term")
			}
			v := m.view.Load()
			s := standbyReport(*v)
			if tc.later != nil {
				tc.later(v, s)
			}
			v.addFailedLoad(s)
			if diff := cmp.Diff(tc.want, queueState{s.QueueAvailable, s.QueueCode, s.QueueMessage}); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

func TestAVolumeIsMeasuredOnlyWhenItLacksRoom(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "queue.db"), []byte(strings.Repeat("job", 1<<12)), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := volumeUsage(dir, 0, runtimeconfig.Producer{}, endpoint.ProducerStats{}); got != nil {
		t.Errorf("a volume with room: %v", got)
	}
	got := volumeUsage(dir, 0, runtimeconfig.Producer{}, endpoint.ProducerStats{RecentlyFull: queue.ErrFull})
	if got.GetQueueBytes() == 0 || got.GetUsedBytes() < got.GetQueueBytes() || got.GetSizeBytes() < got.GetUsedBytes() {
		t.Errorf("a full volume: %v", got)
	}
}
