package callback

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"
	"unicode/utf8"

	"github.com/workpulling/workpulling/internal/cloudevents"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/queue"
)

const (
	requestTimeout = 10 * time.Second
	// maxInlineBytes keeps a request below the 100 kB that common frameworks accept by default.
	maxInlineBytes = 64 << 10
	// omittedNotInline marks a stored result that is too large for a request.
	omittedNotInline queue.Omission = "not-inline"
)

// errUnavailable marks a failure that every outcome would meet, unlike the refusal of one.
var errUnavailable = errors.New("unavailable")

// outcome is the body of a request.
type outcome struct {
	Namespace string    `json:"namespace"`
	Flow      string    `json:"flow"`
	ID        string    `json:"id"`
	Sequence  int64     `json:"sequence"`
	Key       string    `json:"key,omitempty"`
	State     string    `json:"state"`
	Attempts  int       `json:"attempts"`
	Reason    string    `json:"reason,omitempty"`
	At        time.Time `json:"at"`
	Result    *result   `json:"result,omitempty"`
}

// result has Text or Base64, unless it is empty or Omitted.
type result struct {
	ContentType string         `json:"contentType,omitempty"`
	Size        int64          `json:"size"`
	Text        string         `json:"text,omitempty"`
	Base64      []byte         `json:"base64,omitempty"`
	Omitted     queue.Omission `json:"omitted,omitempty"`
}

// encode returns the body for an outcome, with the job's result if the flow still has it.
func encode(ctx context.Context, flow Flow, options Options, c queue.Callback) ([]byte, error) {
	body := outcome{
		Namespace: options.Namespace, Flow: options.Flow, ID: c.MessageID, Sequence: c.StoreSeq, Key: c.Key,
		State: c.Status, Attempts: c.Attempts, Reason: c.Reason, At: c.At.UTC(),
	}
	if c.Status == queue.StatusConfirmed {
		switch stored, err := flow.Result(ctx, c.MessageID); {
		case err == nil && stored.StoreSeq == c.StoreSeq: // otherwise a later job has reused the id
			body.Result = resultOf(stored.JobResult)
		case errors.Is(err, endpoint.ErrUnavailable):
			return nil, queueError(err)
		}
	}
	var encoded bytes.Buffer
	encoder := json.NewEncoder(&encoded)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(body)
	return encoded.Bytes(), err
}

func resultOf(stored queue.JobResult) *result {
	r := &result{ContentType: stored.ContentType, Size: stored.Size, Omitted: stored.Omitted}
	switch {
	case len(stored.Body) > maxInlineBytes:
		r.Omitted = omittedNotInline
	case utf8.Valid(stored.Body):
		r.Text = string(stored.Body)
	default:
		r.Base64 = stored.Body
	}
	return r
}

// post sends one outcome as a CloudEvent in binary mode.
func (s *Sender) post(ctx context.Context, to string, c queue.Callback, body []byte) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, to, bytes.NewReader(body))
	if err != nil {
		return fmt.Errorf("the receiver is %w: spec.callback.url is not a valid URL", errUnavailable)
	}
	header := request.Header
	header.Set("Content-Type", "application/json")
	header.Set("User-Agent", "workpulling")
	header.Set("Ce-Specversion", "1.0")
	header.Set("Ce-Type", "dev.workpulling.job."+c.Status)
	header.Set("Ce-Source", "/namespaces/"+s.options.Namespace+"/workpullingflows/"+s.options.Flow)
	// A recreated or restored queue issues numbers again, but not at the same time.
	header.Set("Ce-Id", fmt.Sprintf("%d-%d", c.Number, c.At.UnixMicro()))
	header.Set("Ce-Subject", cloudevents.EncodeAttribute(c.MessageID))
	header.Set("Ce-Time", c.At.UTC().Format(time.RFC3339Nano))
	if s.options.Token != "" {
		header.Set("Authorization", "Bearer "+s.options.Token)
	}
	response, err := s.client.Do(request)
	if withURL, ok := errors.AsType[*url.Error](err); ok {
		return fmt.Errorf("the receiver is %w: %w", errUnavailable, withURL.Err)
	} else if err != nil {
		return err
	}
	defer response.Body.Close()
	_, _ = io.CopyN(io.Discard, response.Body, 4<<10) // so that the connection can be reused
	switch status := response.StatusCode; {
	case status/100 == 2:
		return nil
	case status == http.StatusTooManyRequests || status >= http.StatusBadGateway && status <= http.StatusGatewayTimeout:
		return fmt.Errorf("the receiver is %w: it answered %d", errUnavailable, status)
	case status/100 == 3:
		return fmt.Errorf("the receiver answered %d, and redirects are not followed", status)
	default:
		return fmt.Errorf("the receiver answered %d to the outcome of the job with sequence %d", status, c.StoreSeq)
	}
}
