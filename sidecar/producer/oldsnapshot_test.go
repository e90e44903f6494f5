package producer

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/postgres"
)

var _ snapshotWatcher = (*postgres.Queue)(nil)

type behindSnapshot struct {
	queue.FeatureQueue
	age time.Duration
}

func (behindSnapshot) Owner(context.Context) (queue.Owner, error) { return queue.Owner{}, nil }

func (b behindSnapshot) OldSnapshot(context.Context) (string, time.Duration, error) {
	return "server process 7", b.age, nil
}

func TestSnapshotIsReportedFromItsFirstMinuteToItsEnd(t *testing.T) {
	q := newLazyQueue(nil)
	for _, step := range []struct {
		age  time.Duration
		want string
	}{{59 * time.Second, ""}, {150 * time.Second, "process 7 has held a database snapshot for at least 2 min"}, {0, ""}} {
		q.back = behindSnapshot{age: step.age}
		_, err := q.Owner(t.Context())
		if got := flowstate.OldSnapshot(q.oldSnapshot.Load()).Cause; err != nil || !strings.Contains(got, step.want) || step.want == "" && got != "" {
			t.Errorf("at %v: %q, error %v; want %q", step.age, got, err, step.want)
		}
	}
}
