package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strconv"
	"time"

	"github.com/workpulling/workpulling"
)

var (
	errCancelled = errors.New("the job was cancelled")
	// errFenced says that another attempt may have the job by now.
	errFenced = workpulling.ErrFenced
)

// attempt is what a handler knows of its attempt besides the document, over HTTP or on a stream.
type attempt struct {
	// cancelled is closed when the job is cancelled. Over HTTP it is nil, and save returns errCancelled.
	cancelled <-chan struct{}
	// checkpoint is what an earlier attempt saved last.
	checkpoint []byte
	// save reports progress, extends the timeout and stores a checkpoint.
	save func(percent float64, message string, extend time.Duration, checkpoint []byte) error
	// draining reports whether the reply to the last save had the drain notice. It is nil except
	// over HTTP.
	draining func() bool
}

// Result is the answer to a job.
type Result struct {
	Analysis
	// ResumedAt is how many steps earlier attempts had done.
	ResumedAt int `json:"resumedAt"`
}

// runSteps spends atLeast in steps, beginning after those that the checkpoint counts.
func (w *worker) runSteps(a attempt) (resumedAt int, err error) {
	resumedAt, _ = strconv.Atoi(string(a.checkpoint)) // 0 without one
	step := w.atLeast / time.Duration(w.steps)
	for done := resumedAt + 1; done <= w.steps; done++ {
		select {
		case <-a.cancelled:
			return resumedAt, errCancelled
		case <-time.After(step):
		}
		err := a.save(float64(100*done)/float64(w.steps), fmt.Sprintf("step %d of %d", done, w.steps), 2*step, []byte(strconv.Itoa(done)))
		if errors.Is(err, errFenced) || errors.Is(err, errCancelled) {
			return resumedAt, err
		} else if err != nil {
			slog.Warn("going on without a checkpoint", "error", err)
		}
	}
	return resumedAt, nil
}

// attemptOf uses the job URL of a request. The reply to each progress report says whether the job
// is cancelled.
func attemptOf(request *http.Request) (a attempt, err error) {
	call := func(method, route string, body []byte) ([]byte, error) {
		return callSidecar(context.WithoutCancel(request.Context()), method, request.Header.Get(headerJobURL)+route, body)
	}
	var draining bool
	a.draining = func() bool { return draining }
	a.save = func(percent float64, message string, extend time.Duration, checkpoint []byte) error {
		report := fmt.Appendf(nil, `{"percent":%g,"message":%q,"extendTimeoutSeconds":%g}`, percent, message, extend.Seconds())
		body, err := call(http.MethodPost, "/progress", report)
		if err != nil {
			return err
		}
		var reply struct {
			Cancelled bool `json:"cancelled"`
			Draining  bool `json:"draining"`
		}
		if err := json.Unmarshal(body, &reply); err != nil {
			return fmt.Errorf("reading the sidecar's reply: %w", err)
		} else if reply.Cancelled {
			return errCancelled
		}
		draining = reply.Draining
		_, err = call(http.MethodPut, "/checkpoint", checkpoint)
		return err
	}
	if request.Header.Get(headerCheckpointBytes) != "" {
		a.checkpoint, err = call(http.MethodGet, "/checkpoint", nil)
	}
	return a, err
}

func callSidecar(ctx context.Context, method, url string, body []byte) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return nil, fmt.Errorf("addressing the sidecar: %w", err)
	}
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, fmt.Errorf("calling the sidecar: %w", err)
	}
	defer answer.Body.Close()
	switch {
	case answer.StatusCode == http.StatusGone:
		return nil, errFenced
	case answer.StatusCode >= http.StatusMultipleChoices:
		return nil, fmt.Errorf("the sidecar answered %s", answer.Status)
	}
	return io.ReadAll(answer.Body)
}
