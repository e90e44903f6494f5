package prober

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/workpulling/workpulling/api/v1alpha1"
)

// feature is the job feature that a job uses. It ends the job's id, so that the load, the app and the
// judge agree about it.
type feature string

const (
	delayed   feature = "delayed"
	high      feature = "high"
	low       feature = "low"
	expired   feature = "expired"   // before it is submitted
	cancelled feature = "cancelled" // it asks for a retry until it is cancelled
	resumed   feature = "resumed"   // it fails until it receives a checkpoint
	orderedA  feature = "key-a"     // the flow must order its keys strictly
	orderedB  feature = "key-b"
	long      feature = "long"     // it extends its timeout and takes longJob; see Load.LongEvery
	rejected  feature = "rejected" // see Job.Rejected
)

var features = []feature{delayed, high, low, expired, cancelled, resumed, orderedA, orderedB}

const (
	featureMark = "+"
	// featureEvery is how many jobs of a load contain each feature once.
	featureEvery = 20
	delay        = 5 * time.Second
	// startsAfterCancel is how long a worker that is cut off may still start a job: a liveness deadline,
	// and time for the request to reach the app.
	startsAfterCancel = 10*time.Second + onTheWay
	callbackLimit     = 2 * time.Minute
	// longJob outlasts a producer's move, and the new producer's wait for its workers.
	longJob = time.Minute
)

// UseFeatures prepares a flow for a Load with Features. callback must lead to Load.ReceiveCallback.
func UseFeatures(flow *v1alpha1.WorkPullingFlow, callback string) {
	flow.Spec.Keys = &v1alpha1.KeysSpec{Ordering: v1alpha1.OrderingStrict}
	flow.Spec.Results = &v1alpha1.ResultsSpec{}
	flow.Spec.Callback = v1alpha1.CallbackSpec{URL: callback}
}

// withFeature returns the nth job of a load that uses the features.
func (j Job) withFeature(n int) Job {
	if i := n % featureEvery; i < len(features) && !Poisoned(j.EventID) {
		j.EventID += featureMark + string(features[i])
	}
	return j
}

// asLong makes a long job of one that has no other role.
func (j Job) asLong() Job {
	if featureOf(j.EventID) == "" && !Poisoned(j.EventID) {
		j.EventID += featureMark + string(long)
	}
	return j
}

// Rejected returns a job that the app rejects in every run. Its id must not have a feature yet.
func (j Job) Rejected() Job {
	j.EventID += featureMark + string(rejected)
	return j
}

// Long reports whether a job runs past HandlerTimeout by right.
func Long(messageID string) bool { return featureOf(messageID) == long }

func featureOf(id string) feature {
	_, name, _ := strings.Cut(id, featureMark)
	return feature(name)
}

func (f feature) setOptions(header http.Header) {
	switch f {
	case delayed:
		header.Set("Workpulling-Delay", delay.String())
	case high, low:
		header.Set("Workpulling-Priority", string(f))
	case expired:
		header.Set("Workpulling-Expires", "2001-01-01T00:00:00Z")
	case orderedA, orderedB:
		header.Set("Workpulling-Key", string(f))
	default:
	}
}

// exchange makes one request, and returns the status and the body of its response.
func exchange(ctx context.Context, client *http.Client, method, address, token, body string) (int, string, error) {
	request, err := http.NewRequestWithContext(ctx, method, address, strings.NewReader(body))
	if err != nil {
		return 0, "", err
	}
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	response, err := client.Do(request)
	if err != nil {
		return 0, "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	return response.StatusCode, string(text), err
}

// --- the load

func (l *Load) urlOf(messageID string) string { return l.Jobs + "/" + url.PathEscape(messageID) }

// cancel asks to cancel a job, unless an earlier request was stored.
func (l *Load) cancel(ctx context.Context, job Job) {
	if record, _ := l.record(job.MessageID()); record.CancelledAt != 0 {
		return
	}
	status, _, err := exchange(ctx, l.Client, http.MethodDelete, l.urlOf(job.MessageID()), l.Token(), "")
	if err == nil && good(status) {
		l.note(job, Cancelled)
	}
}

// Result reads the result of a confirmed job. It returns the problem in place of a missing result, and
// false if the flow cannot answer now.
func (l *Load) Result(ctx context.Context, messageID string) (string, bool) {
	status, body, err := exchange(ctx, l.Client, http.MethodGet, l.urlOf(messageID)+"/result", l.Token(), "")
	return body, err == nil && status != http.StatusTooManyRequests && status < http.StatusInternalServerError
}

// ReceiveCallback is the handler for the flow's callback URL.
func (l *Load) ReceiveCallback(response http.ResponseWriter, request *http.Request) {
	var outcome answer
	if err := json.NewDecoder(request.Body).Decode(&outcome); err != nil {
		http.Error(response, err.Error(), http.StatusBadRequest)
		return
	}
	record, known := l.record(outcome.ID)
	if !known {
		l.complain("a callback names %q, which nobody submitted", outcome.ID)
		return
	}
	l.enter(Note{At: Now(), Event: CalledBack, ID: outcome.ID, SHA256: record.SHA256, State: outcome.State})
}

// AwaitCallbacks waits for a limited time until each job that has ended has had its callback.
func (l *Load) AwaitCallbacks(ctx context.Context) {
	Await(ctx, callbackLimit, 200*time.Millisecond, func(context.Context) bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, r := range l.records {
			if r.Callback == "" && r.State != "" && r.State != StateVanished {
				return false
			}
		}
		return true
	})
}

// --- the app

// checkpointClient gives up before the handler timeout.
var checkpointClient = &http.Client{Timeout: HandlerTimeout / 2}

// checkpoint reads or stores the checkpoint of a delivery, and reports whether that succeeded.
func checkpoint(ctx context.Context, delivery *http.Request, method, body string) (string, bool) {
	address := delivery.Header.Get("Workpulling-Job-Url") + "/checkpoint"
	status, text, err := exchange(ctx, checkpointClient, method, address, "", body)
	return text, err == nil && good(status)
}

// useFeature changes what the app does for a job's feature. It returns false if the sidecar does not
// answer.
func useFeature(ctx context.Context, delivery *http.Request, start *Entry, c *conduct) bool {
	switch featureOf(start.MessageID) {
	case "":
		return true
	case cancelled:
		c.takes, c.status = time.Second, http.StatusServiceUnavailable
	case rejected:
		c.status = http.StatusUnprocessableEntity
	case long:
		extension := fmt.Sprintf(`{"extendTimeoutSeconds": %d}`, 2*longJob/time.Second)
		status, _, err := exchange(ctx, checkpointClient, http.MethodPost, delivery.Header.Get("Workpulling-Job-Url")+"/progress", "", extension)
		if err != nil || !good(status) {
			return false
		}
		c.takes, c.status = longJob, http.StatusOK
	case resumed:
		stored, ok := checkpoint(ctx, delivery, http.MethodGet, "")
		if !ok {
			return false
		}
		if start.Resumed = stored == start.SHA256; !start.Resumed {
			c.status, c.saves = http.StatusInternalServerError, true
		}
	default:
	}
	if c.status == http.StatusNoContent {
		c.status = http.StatusOK // with a result
	}
	return true
}

// answerWith writes the app's response. The result of a job is the hash of its payload.
func (c conduct) answerWith(response http.ResponseWriter, result string) {
	if c.status == http.StatusServiceUnavailable {
		response.Header().Set("Retry-After", "1")
	}
	if response.WriteHeader(c.status); c.status == http.StatusOK {
		fmt.Fprint(response, result)
	}
}

// --- the judge

// JudgeFeatures returns what breaks the rules of the job features, a line each, for one flow whose
// Load had Features. Runs are by message id.
func JudgeFeatures(records map[string]Record, runs map[string][]Run) []string {
	var v Verdict
	ids := map[feature][]string{}
	for _, id := range slices.Sorted(maps.Keys(records)) {
		if r := records[id]; r.Accepted {
			v.judgeOutcome(id, r)
			v.judgeStarts(id, r, runs[id])
			ids[featureOf(id)] = append(ids[featureOf(id)], id)
		}
	}
	v.judgeOrder(ids[orderedA], records, runs)
	v.judgeOrder(ids[orderedB], records, runs)
	for _, f := range features {
		if len(ids[f]) == 0 {
			v.fault("no job was %s: the run proves too little", f)
		}
	}
	return v.Faults
}

func (v *Verdict) judgeOutcome(id string, r Record) {
	if r.State != StateVanished && r.Callback != r.State {
		v.fault("%s is %q, and its callback says %q", id, r.State, r.Callback)
	}
	if r.State == StateConfirmed && featureOf(id) != "" && r.Result != r.SHA256 {
		v.fault("%s has the result %.200q, its handler answered %s", id, r.Result, r.SHA256)
	}
}

func (v *Verdict) judgeStarts(id string, r Record, runs []Run) {
	for i, run := range runs {
		saved := slices.ContainsFunc(runs[:i], func(before Run) bool { return before.Saved && before.Attempt < run.Attempt })
		switch f := featureOf(id); {
		case f == delayed && run.Began < r.SubmittedAt+Moment(delay):
			v.fault("%s started early, %s after its submission", id, time.Duration(run.Began-r.SubmittedAt))
		case f == expired:
			v.fault("%s started, although it had expired", id)
		case r.CancelledAt != 0 && run.Began > r.CancelledAt+Moment(startsAfterCancel):
			v.fault("%s started %s after its cancellation", id, time.Duration(run.Began-r.CancelledAt))
		case saved && !run.Resumed:
			v.fault("attempt %d of %s did not receive the stored checkpoint", run.Attempt, id)
		}
	}
}

// judgeOrder demands that each job of a key starts only after the previous one has succeeded. A worker
// that is cut off may still finish another run of the previous job later.
func (v *Verdict) judgeOrder(ids []string, records map[string]Record, runs map[string][]Run) {
	slices.SortFunc(ids, func(a, b string) int { return cmp.Compare(records[a].Sequence, records[b].Sequence) })
	for i := 1; i < len(ids); i++ {
		next := runs[ids[i]]
		if len(next) > 0 && !slices.ContainsFunc(runs[ids[i-1]], func(r Run) bool { return r.Good() && r.Ended < next[0].Began }) {
			v.fault("%s started before %s of the same key had succeeded", ids[i], ids[i-1])
		}
	}
}
