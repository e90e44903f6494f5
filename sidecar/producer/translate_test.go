package producer

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/podbuilder"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/test/builders"
	"github.com/workpulling/workpulling/test/edits"
)

// These are the fields of a flow's spec, with all below them, that the delivery core does not read.
var (
	// operatorFields do not reach the producer's document.
	operatorFields = []string{
		"deletionPolicy", "inheritedMetadata", "intake.serviceMetadata", "producer.serviceMetadata", "queue.local",
		"queue.postgreSQL.caSecretRef", "runtime", "suspend",
	}
	// sidecarFields reach the document, where other parts of the sidecar read them.
	sidecarFields = []string{
		"allowedServiceAccounts", "callback.events", "intake.authentication", "producer.replicas", "producer.streamTimeoutSeconds",
		"queue.operationTimeoutSeconds", "queue.postgreSQL", "queue.type", "recoverNonce", "results.maxBytes", "results.retentionSeconds",
		"schedules", "suspendDispatch", "suspendTasks",
	}
)

// edits.Flow sets every field of the CRD, so a setting that is not copied on its way fails here.
func TestEverySettingReachesTheCore(t *testing.T) {
	flow := builders.MakeFlow("orders", "shop").PostgreSQL("queue", 1).Obj()
	flow.Spec.Results = &v1alpha1.ResultsSpec{RetentionSeconds: 60, MaxBytes: 1 << 30}
	before := podbuilder.ProducerDocument(flow, runtimeconfig.IntakeOpen)
	for _, edit := range edits.Flow {
		edited := flow.DeepCopy()
		if err := json.Unmarshal([]byte(edit.Patch), edited); err != nil {
			t.Fatal(err)
		}
		after := podbuilder.ProducerDocument(edited, runtimeconfig.IntakeOpen)
		covers := func(field string) bool { return strings.HasPrefix(edit.Field+".", field+".") }
		switch {
		case slices.ContainsFunc(operatorFields, covers):
		case cmp.Equal(before, after):
			t.Errorf("spec.%s does not change the document; copy it in controllers/podbuilder/producer_document.go", edit.Field)
		case slices.ContainsFunc(sidecarFields, covers):
		case controllerConfig(before) == controllerConfig(after):
			t.Errorf("spec.%s does not reach the core; put it into runtimeconfig.Delivery, or copy it in controllerConfig", edit.Field)
		}
	}
}

func TestDurationsOfTheDocumentHaveTheirUnits(t *testing.T) {
	want := controllerConfig(runtimeconfig.Producer{})
	if want.WakeAhead != time.Minute || want.MaxResultBytes != 0 || want.Callbacks {
		t.Errorf("an empty document gives %+v", want)
	}
	want.RetryInterval, want.QueueBackoff = 2*time.Millisecond, 3*time.Millisecond
	want.BackoffInitial, want.BackoffMax = 4*time.Millisecond, 5*time.Millisecond
	want.Heartbeat, want.Deadline, want.WakeAhead, want.DeduplicationWindow = 6*time.Second, 17*time.Second, 8*time.Second, 9*time.Second
	got := controllerConfig(runtimeconfig.Producer{
		RetryIntervalMS: 2, QueueBackoffMS: 3, BackoffInitialMS: 4, BackoffMaxMS: 5,
		HeartbeatSec: 6, DeadlineSec: 17, WakeAheadSec: 8, DeduplicationSec: 9,
	})
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestTheLargestResultFitsTheBoundOnAllResults(t *testing.T) {
	for name, c := range map[string]struct {
		total, each int64
		want        int
	}{
		"the default":               {total: 128 << 20, want: 1 << 20},
		"an explicit limit":         {total: 128 << 20, each: 4 << 20, want: 4 << 20},
		"a total below the default": {total: 4096, want: 4096 - queue.ResultOverhead},
	} {
		document := runtimeconfig.Producer{ResultRetentionSec: 60, ResultsMaxBytes: c.total, MaxResultBytes: c.each}
		if got := controllerConfig(document).MaxResultBytes; got != c.want {
			t.Errorf("%s: a result may have %d bytes, want %d", name, got, c.want)
		}
		document.IDsFollowResults = true
		if got, want := controllerConfig(document).ExtendedWindow, resultBounds(document); got != want {
			t.Errorf("%s: ids stay within %+v, want %+v", name, got, want)
		}
		if got, want := resultBounds(document), (queue.ResultBounds{MaxAge: time.Minute, MaxBytes: c.total}); got != want {
			t.Errorf("%s: the bounds are %+v, want %+v", name, got, want)
		}
	}
}
