package producer

import (
	"context"

	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/runtime/endpoint"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// activeProducer is intake.Options.Producer.
func (m *member) activeProducer() (*endpoint.Producer, error) {
	if p := m.producer(); p != nil {
		return p, nil
	}
	return nil, endpoint.ErrUnavailable
}

// flowReport is intake.Options.Report.
func (m *member) flowReport(ctx context.Context) (flowstate.Flow, *protocolv1.FlowStats, error) {
	document := m.sources.document()
	report, err := m.report(ctx, document, "")
	return flowstate.FlowOfDocument(document), report, err
}
