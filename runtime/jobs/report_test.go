package jobs

import (
	"testing"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
)

func TestAReportOmitsTheResponseOfAFailingJob(t *testing.T) {
	const symptom = "the handler answered 500"
	failure := delivery.Failure{Type: "send", Reason: protocol.WithResponse(symptom, "no mailbox for ann@example.com")}
	report := Report(endpoint.ProducerStats{FailingJob: "j", FailingJobFailure: failure})
	if report.FailingJobType != "send" || report.FailingJobReason != symptom {
		t.Errorf("the report has the type %q and the reason %q", report.FailingJobType, report.FailingJobReason)
	}
}
