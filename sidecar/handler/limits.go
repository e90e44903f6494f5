package handler

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"time"

	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	appv1 "github.com/workpulling/workpulling/runtime/protocol/app/v1"
)

// capabilityLimits tells a gRPC app that the sidecar applies the limits in its reports.
const capabilityLimits = "limits"

// limitsRequest is the body of PUT /limits. Every member is optional.
type limitsRequest struct {
	MaxAttempts    *int64   `json:"maxAttempts"`
	Timeout        *float64 `json:"timeoutSeconds"`
	InitialBackoff *float64 `json:"initialBackoffSeconds"`
	MaxBackoff     *float64 `json:"maxBackoffSeconds"`
}

type limitsReply struct {
	Warning string `json:"warning,omitempty"`
}

func (s *reportServer) putLimits(w http.ResponseWriter, r *http.Request) {
	request, ok := s.find(w, r, nil)
	if !ok {
		return
	}
	limits, err := parseLimits(http.MaxBytesReader(w, r.Body, maxJSONBody))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	warning, ok := endpoint.AttemptOf(request.ctx).DeclareLimits(limits)
	if !ok {
		request.answerGone(w)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(limitsReply{warning}) // the app has gone away
}

func parseLimits(body io.Reader) (limits delivery.TaskLimits, err error) {
	var in limitsRequest
	decoder := json.NewDecoder(body)
	decoder.DisallowUnknownFields()
	switch err := decoder.Decode(&in); {
	case err != nil && !errors.Is(err, io.EOF):
		return limits, fmt.Errorf("the body must be a JSON object with maxAttempts, timeoutSeconds, initialBackoffSeconds or maxBackoffSeconds: %w", err)
	case in.MaxAttempts != nil && *in.MaxAttempts < 1:
		return limits, errors.New("maxAttempts must be at least 1; omit it to keep the flow's limit")
	case in.Timeout != nil && *in.Timeout <= 0:
		return limits, errors.New("timeoutSeconds must be above 0; omit it to keep the pool's timeout")
	case ptr.Deref(in.InitialBackoff, 0) < 0:
		return limits, errors.New("initialBackoffSeconds must not be negative")
	case in.MaxBackoff != nil && *in.MaxBackoff < ptr.Deref(in.InitialBackoff, 0):
		return limits, errors.New("maxBackoffSeconds must not be negative or below initialBackoffSeconds")
	}
	return delivery.TaskLimits{
		MaxAttempts: int32(min(ptr.Deref(in.MaxAttempts, 0), math.MaxInt32)),
		Timeout:     durationOf(in.Timeout),
		Backoff:     protocol.Backoff{Initial: durationOf(in.InitialBackoff), Max: durationOf(in.MaxBackoff)},
	}, nil
}

// durationOf returns 0 only for an omitted member, and cannot overflow.
func durationOf(seconds *float64) time.Duration {
	if seconds == nil {
		return 0
	}
	return max(time.Millisecond, time.Duration(min(*seconds, math.MaxInt32)*float64(time.Second)))
}

// limitsOf converts the limits in the report of a gRPC app.
func limitsOf(in *appv1.Limits) delivery.TaskLimits {
	return delivery.TaskLimits{
		MaxAttempts: int32(min(in.GetMaxAttempts(), math.MaxInt32)),
		Timeout:     time.Duration(in.GetTimeoutMilliseconds()) * time.Millisecond,
		Backoff: protocol.Backoff{
			Initial: time.Duration(in.GetInitialBackoffMilliseconds()) * time.Millisecond,
			Max:     time.Duration(in.GetMaxBackoffMilliseconds()) * time.Millisecond,
		},
	}
}
