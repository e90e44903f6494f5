package console

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/jobtext"
	"github.com/workpulling/workpulling/internal/app/terminal"
	"github.com/workpulling/workpulling/runtime/waits"
)

const (
	maxTextPreview   = 64 << 10
	maxBinaryPreview = 512
)

type jobPage struct {
	flowPage
	// ID is what the reader asked for.
	ID       string
	Job      answer[client.Job]
	Timeline []timelineEntry
	// Step is the final step of the job's batch, which can be the job itself.
	Step client.FinalStep
	// FailureJob is the latest one of the job.
	FailureJob client.Job
}

// StepWarning says what cancelling the job means for a final step, or is empty.
func (p jobPage) StepWarning() string {
	return p.warningAboutStep(jobtext.StepCancelled, jobtext.MemberCancelled)
}

// BatchWarning says that cancelling the job cancels its batches, or is empty.
func (p jobPage) BatchWarning() string {
	if p.Job.Value.UnfinishedBatches == 0 {
		return ""
	}
	return jobtext.BatchesCancelled(p.Job.Value.UnfinishedBatches)
}

// DropWarning is StepWarning for a drop.
func (p jobPage) DropWarning() string {
	return p.warningAboutStep(jobtext.StepDropped, jobtext.MemberDropped)
}

func (p jobPage) warningAboutStep(ofStep, ofMember string) string {
	switch {
	case waits.IsFinalStep(p.Job.Value.ID):
		return ofStep
	case jobtext.Unreleased(p.Step):
		return ofMember
	}
	return ""
}

func (s *Server) jobView(r *http.Request) (string, any) {
	page := jobPage{flowPage: s.flowPage(r, "jobs"), ID: r.URL.Query().Get("id")}
	page.Job = s.readJob(r, page.ID)
	if id := page.Job.Value.FailureJob; id != "" {
		page.FailureJob = s.readJob(r, id).Value
	}
	page.Timeline = timelineOf(page.Job.Value)
	if batch := page.Job.Value.Batch; batch != "" {
		page.Step = s.readBatch(r, batch).Value.FinalStep
	}
	return "job", page
}

func (s *Server) readJob(r *http.Request, id string) answer[client.Job] {
	name := r.PathValue("flow")
	return cached(r.Context(), s.cache, cacheKey{name, "job", id}, lookup, func(ctx context.Context) (client.Job, error) {
		return s.client.Flow(name).Job(ctx, id)
	})
}

// timelineEntry is an attempt and its bar, in percent of the time from the job's arrival to the end
// of its last attempt.
type timelineEntry struct {
	client.Attempt
	Left, Width float64
	// Repeated is set if a later attempt shows the same output, such as a traceback.
	Repeated bool
}

// timelineOf returns a job's attempts, newest first.
func timelineOf(job client.Job) []timelineEntry {
	const minWidth = 1
	if len(job.History) == 0 {
		return nil
	}
	start := job.History[0].StartedAt
	if !job.StoredAt.IsZero() && job.StoredAt.Before(start) {
		start = job.StoredAt
	}
	total := time.Millisecond.Seconds()
	for _, attempt := range job.History {
		total = max(total, attempt.StartedAt.Sub(start).Seconds()+attempt.DurationSeconds)
	}
	var entries []timelineEntry
	shown := map[string]bool{}
	for i, attempt := range slices.Backward(jobtext.Attempts(job)) {
		width := max(100*attempt.DurationSeconds/total, minWidth)
		left := min(max(100*attempt.StartedAt.Sub(start).Seconds()/total, 0), 100-width)
		output := outputOf(job.History[i], attempt)
		attempt = withoutRepeats(job, attempt, len(entries) == 0)
		hasOutput := attempt.Output != nil || attempt.Log != nil
		entries = append(entries, timelineEntry{Attempt: attempt, Left: left, Width: width, Repeated: hasOutput && shown[output]})
		shown[output] = output != ""
	}
	return entries
}

// withoutRepeats leaves out a one-line answer that the attempt's reason quotes, and the reason that a dead
// letter's page shows at its top.
func withoutRepeats(job client.Job, attempt client.Attempt, newest bool) client.Attempt {
	answer := strings.TrimSpace(ptr.Deref(attempt.Output, client.Output{}).Text)
	if oneLine := answer != "" && !strings.Contains(answer, "\n"); oneLine && strings.Contains(attempt.Reason, answer) {
		attempt.Output = nil
	}
	if newest && job.State == "dead-lettered" && attempt.Reason == jobtext.Failure(job.Reason) {
		attempt.Reason = ""
	}
	return attempt
}

// outputOf returns the text by which attempts are compared. If the log quotes the answer, such as a
// traceback, its other lines do not count, because they have times and the attempt's number.
func outputOf(stored, displayed client.Attempt) string {
	answer := ptr.Deref(stored.Output, client.Output{}).Text
	if quoted := answer != "" && displayed.Output == nil; quoted {
		return answer
	}
	return answer + ptr.Deref(stored.Log, client.Log{}).Text
}

// preview is the start of a payload or result, as text or as a hexadecimal dump.
type preview struct {
	ContentType, Text string
	Size              int
	Binary, Truncated bool
	// These are as in client.Content.
	Unique     bool
	UniqueName string
}

// previewOf judges by the bytes alone, because the content type is the sender's claim.
func previewOf(content client.Content) preview {
	body := content.Body
	p := preview{ContentType: content.ContentType, Size: len(body), Unique: content.Unique, UniqueName: content.UniqueName}
	if isBinary(body) {
		p.Binary, p.Truncated, p.Text = true, len(body) > maxBinaryPreview, hex.Dump(body[:min(len(body), maxBinaryPreview)])
		return p
	}
	// Indentation grows with the square of the depth, so deeply nested JSON stays as it is.
	var indented bytes.Buffer
	if nesting := bytes.Count(body, []byte("{")) + bytes.Count(body, []byte("[")); len(body) <= maxTextPreview && nesting <= 500 &&
		json.Indent(&indented, body, "", "  ") == nil && indented.Len() <= maxTextPreview {
		body = indented.Bytes()
	}
	p.Truncated, p.Text = len(body) > maxTextPreview, string(bytes.ToValidUTF8(body[:min(len(body), maxTextPreview)], nil))
	return p
}

func isBinary(body []byte) bool { return !utf8.Valid(body) || bytes.IndexByte(body, 0) >= 0 }

func readContent(ctx context.Context, flow *client.Flow, part, id string) (client.Content, error) {
	if part == "result" {
		return flow.Result(ctx, id)
	}
	return flow.Payload(ctx, id)
}

type contentPage struct {
	answer[preview]
	Download, FileName string
}

// contentView is apart from the job's page, so that a refresh does not read the content again.
func (s *Server) contentView(r *http.Request) (string, any) {
	flow, part, id := r.PathValue("flow"), r.PathValue("part"), r.URL.Query().Get("id")
	// The query also has the job's sequence, which tells apart two jobs that had the same id.
	content := cached(r.Context(), s.cache, cacheKey{flow, part, r.URL.RawQuery}, lookup, func(ctx context.Context) (preview, error) {
		content, err := readContent(ctx, s.client.Flow(flow), part, id)
		return previewOf(content), err
	})
	return "content", contentPage{content, "/download" + link(flow, part, "id", id), flow + "-" + r.URL.Query().Get("sequence") + "." + part}
}

func (s *Server) serveDownload(w http.ResponseWriter, r *http.Request) {
	content, err := readContent(r.Context(), s.client.Flow(r.PathValue("flow")), r.PathValue("part"), r.URL.Query().Get("id"))
	if err != nil {
		http.Error(w, terminal.Line(err.Error()), statusOf(err))
		return
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Disposition", "attachment")
	_, _ = w.Write(content.Body) // the tab may be closed
}
