package ours

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/workpulling/workpulling"
)

func withTenLines(handler workpulling.Handler) workpulling.Handler {
	logger := slog.New(workpulling.LogHandler(io.Discard, func(w io.Writer) slog.Handler { return slog.NewTextHandler(w, nil) }))
	return func(ctx context.Context, d workpulling.Delivery) error {
		for step := range 10 {
			logger.InfoContext(ctx, "working", "step", step)
		}
		return handler(ctx, d)
	}
}

// finishedJobBytes is a little less than what a job with its log and its input counts against results.maxBytes.
const finishedJobBytes = 1350

// checkingExpiry makes stop fail unless the producer has evicted jobs, and keeps a little less than so many. With
// dropped logs, more would fit.
func checkingExpiry(stop func() error, metricsAddress string, finished uint64) func() error {
	return func() error {
		client := http.Client{Timeout: 5 * time.Second}
		answer, err := client.Get("http://" + metricsAddress + "/metrics")
		if err != nil {
			return errors.Join(err, stop())
		}
		defer answer.Body.Close()
		parser := expfmt.NewTextParser(model.UTF8Validation)
		metrics, err := parser.TextToMetricFamilies(answer.Body)
		if err != nil {
			return errors.Join(err, stop())
		}
		evicted := metrics["workpulling_flow_evicted_results_total"].GetMetric()[0].GetCounter().GetValue()
		kept := metrics["workpulling_flow_results"].GetMetric()[0].GetGauge().GetValue()
		if share := kept / float64(finished); evicted == 0 || share < 0.8 || share > 1 {
			err = fmt.Errorf("%.0f jobs were evicted and %.0f are kept, which is not a full queue of %d", evicted, kept, finished)
		}
		return errors.Join(err, stop())
	}
}
