package callback

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/workpulling/workpulling/internal/base/cloudevents"
	"github.com/workpulling/workpulling/runtime/batches"
	"github.com/workpulling/workpulling/runtime/queue"
)

const (
	requestTimeout = 10 * time.Second
	idleTimeout    = time.Minute
	maxRetryAfter  = time.Hour
)

var (
	errTimeout     = fmt.Errorf("the receiver did not answer within %.0f seconds", requestTimeout.Seconds())
	errRateLimited = errors.New("the receiver is unavailable: it answered 429")
)

// outcome is the body of a request.
type outcome struct {
	Namespace string    `json:"namespace"`
	Flow      string    `json:"flow"`
	ID        string    `json:"id"`
	Sequence  int64     `json:"sequence"`
	Key       string    `json:"key,omitempty"`
	Type      string    `json:"type,omitempty"`
	State     string    `json:"state"`
	Attempts  int       `json:"attempts"`
	Reason    string    `json:"reason,omitempty"`
	At        time.Time `json:"at"`
	Result    *result   `json:"result,omitempty"`
}

// encode returns the body for an outcome. kept is the job's result, or nil.
func encode(options Options, c queue.Callback, kept *result) ([]byte, error) {
	if c.Status == queue.StatusBatchCompleted {
		return encodeCompletion(options, c)
	}
	return marshal(outcome{
		Namespace: options.Namespace, Flow: options.Flow, ID: c.MessageID, Sequence: c.StoreSeq, Key: c.Key, Type: c.Type,
		State: c.Status, Attempts: c.Attempts, Reason: c.Reason, At: c.At.UTC(), Result: kept,
	})
}

// completion is the body of a request about a batch.
type completion struct {
	Namespace string `json:"namespace"`
	Flow      string `json:"flow"`
	ID        string `json:"id"`
	Batch     string `json:"batch"`
	State     string `json:"state"`
	batches.Completion
	At time.Time `json:"at"`
}

func encodeCompletion(options Options, c queue.Callback) ([]byte, error) {
	body := completion{Namespace: options.Namespace, Flow: options.Flow, ID: c.MessageID, State: batches.StateComplete, At: c.At.UTC()}
	_, body.Batch, _ = strings.Cut(c.MessageID, batches.Separator)
	_ = json.Unmarshal([]byte(c.Reason), &body.Completion) // an edited export must not block the callback
	return marshal(body)
}

func eventType(c queue.Callback) string {
	if c.Status == queue.StatusBatchCompleted {
		return "dev.workpulling.batch.completed"
	}
	return "dev.workpulling.job." + c.Status
}

func marshal[T outcome | completion](body T) ([]byte, error) {
	var encoded bytes.Buffer
	encoder := json.NewEncoder(&encoded)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(body)
	return encoded.Bytes(), err
}

const queueRemedy = "check the flow's volume or database"

func queueError(err error) error { return fmt.Errorf("the queue is unavailable: %w", err) }

// post sends one outcome as a CloudEvent in binary mode.
func (s *Sender) post(ctx context.Context, to *target, keys SigningKeys, c queue.Callback, body []byte) answer {
	if to.flow != "" && to.flow == s.options.Flow && c.Status != queue.StatusBatchCompleted {
		return answer{
			err:    errors.New("the outcomes of jobs are not sent, because spec.callback.url names this flow, so each would cause another without end"),
			remedy: "name another flow in spec.callback.url",
		}
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, to.url, bytes.NewReader(body))
	if err != nil {
		return answer{err: errors.New("spec.callback.url is not a valid URL"), outage: true}
	}
	header := request.Header
	header.Set("Content-Type", "application/json")
	header.Set("User-Agent", "workpulling")
	header.Set("Ce-Specversion", "1.0")
	header.Set("Ce-Type", eventType(c))
	header.Set("Ce-Source", "/namespaces/"+s.options.Namespace+"/workpullingflows/"+s.options.Flow)
	// A recreated or restored queue issues numbers again, but not at the same time.
	header.Set("Ce-Id", fmt.Sprintf("%d-%d", c.Number, c.At.UnixMicro()))
	header.Set("Ce-Subject", cloudevents.EncodeAttribute(c.MessageID))
	header.Set("Ce-Time", c.At.UTC().Format(time.RFC3339Nano))
	if err := to.authorize(header); err != nil {
		return answer{err: err, outage: true}
	}
	if len(keys) > 0 {
		// The id must differ between flows and have no full stop, which a queue's id may have.
		origin := sha256.Sum256([]byte(s.options.Flow + "/" + s.options.QueueID))
		keys.sign(header, fmt.Sprintf("msg_%x-%s", origin[:8], header.Get("Ce-Id")), s.clock.Now(), body)
	}
	response, err := to.client.Do(request)
	if withURL, ok := errors.AsType[*url.Error](err); ok {
		if withURL.Timeout() {
			return answer{err: errTimeout}
		}
		return answer{err: fmt.Errorf("the receiver is unavailable: %w", withURL.Err), outage: true}
	} else if err != nil {
		return answer{err: err}
	}
	defer response.Body.Close()
	_, _ = io.CopyN(io.Discard, response.Body, 4<<10) // so that the connection can be reused
	if to.flow != "" && response.StatusCode == http.StatusUnprocessableEntity {
		return answer{} // the flow has the job of an earlier try, whose body had a result that has since expired
	}
	got := answerOf(response, c, s.clock.Now())
	got.remedy = to.remedy(response.StatusCode, s.options.Flow)
	return got
}

func answerOf(response *http.Response, c queue.Callback, now time.Time) answer {
	switch status := response.StatusCode; {
	case status/100 == 2:
		return answer{}
	case status == http.StatusTooManyRequests:
		return answer{err: errRateLimited, pause: retryAfter(response.Header, now)}
	case status >= http.StatusBadGateway && status <= http.StatusGatewayTimeout:
		return answer{err: fmt.Errorf("the receiver is unavailable: it answered %d", status), outage: true}
	case status/100 == 3:
		return answer{err: fmt.Errorf("the receiver answered %d, and redirects are not followed", status)}
	default:
		subject := fmt.Sprint("the outcome of the job with sequence ", c.StoreSeq)
		if c.Status == queue.StatusBatchCompleted {
			subject = "the completion of a batch"
		}
		return answer{err: fmt.Errorf("the receiver answered %d to %s", status, subject), outage: status/100 == 5}
	}
}

// retryAfter returns the pause that a response asks for, or 0.
func retryAfter(header http.Header, now time.Time) time.Duration {
	text := header.Get("Retry-After")
	seconds, _ := strconv.ParseFloat(text, 64) // some rate limiters send fractions
	if at, err := http.ParseTime(text); err == nil {
		if sent, err := http.ParseTime(header.Get("Date")); err == nil {
			now = sent // the receiver's clock may differ from ours
		}
		seconds = at.Sub(now).Seconds()
	}
	if seconds > 0 {
		return time.Duration(min(max(seconds, 1), maxRetryAfter.Seconds()) * float64(time.Second))
	}
	return 0
}
