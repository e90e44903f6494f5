package console

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/net/html"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/jobtext"
	"github.com/workpulling/workpulling/runtime/jobjson"
)

var epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// pagesWith returns data for each template, with text wherever a flow or a person supplies some.
func pagesWith(text string) map[string]any {
	status := client.Status{
		Name: "a", Diagnosis: client.Diagnosis{Cause: strings.ReplaceAll(text, "`", "")}, Counts: &client.Counts{}, Pools: []client.Pool{{Name: "a", Scaling: text, Problem: text}},
		Live: &client.Live{
			Workers:      []client.Worker{{Name: text, Slots: 1, Busy: 1, Jobs: []client.RunningJob{{ID: text, Type: text}}}},
			Tasks:        &client.Tasks{Advice: text, Items: []client.Task{{Type: text, Failing: true}}},
			LimitedTasks: []client.LimitedTask{{Type: text + "2", Suspended: true, Limits: text, WaitsFor: text}},
			Schedules:    []client.Schedule{{Name: text, Type: text, When: text, LastJob: text, LastState: "confirmed", Problem: text}},
			Sources:      []client.Source{{Name: "a", State: text, Message: text, Depth: ptr.To[int64](1200), SetAside: 2, SetAsideMessage: text}},
		},
	}
	page := flowPage{Flow: "a", Status: answer[flowStatus]{Value: flowStatus{Status: status}}}
	job := client.Job{
		ID: text, Type: text, State: "stored", Phase: "running", Key: text + "2", Batch: text, Worker: text, Reason: text, BlockedBy: strings.ReplaceAll(text, "`", ""),
		Progress: client.Progress{Message: text}, FailedJob: text,
		History: []client.Attempt{{Outcome: "nacked", Reason: text, Worker: text, Output: &client.Output{Text: text}}, {Log: &jobjson.Log{Text: text, NotKept: text}}},
	}
	overview := overviewPage{flowPage: page, Keys: answer[[]client.Key]{Value: []client.Key{{Key: text, DeadLetter: 1, Failing: true}}}}
	overview.addWorkers(status.Live.Workers)
	jobs := jobsPage{flowPage: page, Filter: jobFilter{client.JobFilter{State: "stored", Key: text, IDPrefix: text, Batch: text, Type: text}}}
	jobs.Jobs.Value.Items = []client.Job{job}
	jobs.Jobs.Value.arguments = map[rowKey]string{{id: text}: text}
	step := searchStep{jobsPage: jobs}
	search := searchPage{flowPage: page}
	search.Sought = "x" + text
	letters := deadLettersPage{flowPage: page, Group: text}
	letters.Letters.Value.Items = []client.DeadLetter{{ID: text, Reason: text, Type: text}}
	letters.Letters.Value.arguments = jobs.Jobs.Value.arguments
	letters.Groups.Value = summarizeGroups([]client.DeadLetterBreakdown{
		{Reason: text, Count: 3, Types: map[string]int{text: 2, text + "2": 1}},
	}, epoch)
	batches := batchesPage{flowPage: page}
	batches.Batches.Value.Items = []client.Batch{{ID: text, Name: text, State: "open", Total: 2, Counts: client.BatchCounts{Stored: 1, DeadLettered: 1}}}
	batches.Batches.Value.Items[0].Blocked, batches.Batches.Value.Items[0].Warning = text, text
	batches.Batches.Value.Items[0].FinalStep = client.FinalStep{ID: text, State: "held", HeldBy: text, HeldByState: "cancelled"}
	batch := batchPage{jobsPage: jobs, Batch: answer[client.Batch]{Value: batches.Batches.Value.Items[0]}}
	form := editForm{Flow: "a"}
	form.Value.Event = client.Event{ContentType: text, Key: text, Attributes: map[string]string{text: text}, Unique: true, UniqueName: text}
	return map[string]any{
		"batches": batches, "batch": batch, "edit-form": form, "search": search, "search-step": step,
		"frame": text, "flows": answer[[]client.Status]{Value: []client.Status{status}}, "overview": overview, "jobs": jobs,
		"job":          jobPage{flowPage: page, ID: text, Job: answer[client.Job]{Value: job}, Timeline: timelineOf(job), FailureJob: job},
		"dead-letters": letters,
		"problem":      &client.Error{Kind: client.ErrForbidden, Message: text},
		"content":      contentPage{answer: answer[preview]{Value: previewOf(client.Content{ContentType: text, Body: []byte("x" + text), Unique: true, UniqueName: text})}},
	}
}

func htmlOf(t *testing.T, name string, data any) string {
	t.Helper()
	var page strings.Builder
	if err := templates.ExecuteTemplate(&page, name, data); err != nil {
		t.Fatal(err)
	}
	return page.String()
}

// structureOf renders a template, and returns its elements with the names of their attributes, and its text.
func structureOf(t *testing.T, name string, data any) (elements []string, text string) {
	t.Helper()
	var words strings.Builder
	root, err := html.Parse(strings.NewReader(htmlOf(t, name, data)))
	if err != nil {
		t.Fatal(err)
	}
	for node := range root.Descendants() {
		if node.Type == html.TextNode {
			words.WriteString(node.Data)
			continue
		}
		elements = append(elements, node.Data)
		for _, attribute := range node.Attr {
			if attribute.Key != "class" { // a binary preview has one more
				elements = append(elements, "@"+attribute.Key)
			}
		}
	}
	return elements, words.String()
}

func TestActionsOnDeadLettersCarryTheirType(t *testing.T) {
	for pageType, want := range map[string][]string{
		"":  {"/", "a/", "a/a", "a/a2"},
		"a": {"/a", "a/a"},
	} {
		page := pagesWith("a")["dead-letters"].(deadLettersPage)
		page.Group = ""
		page.Type = pageType
		for _, action := range []string{"redrive", "drop"} {
			var got []string
			for _, rest := range strings.Split(htmlOf(t, "dead-letters", page), `data-action="/flows/a/`+action+"?")[1:] {
				raw, _, _ := strings.Cut(rest, `"`)
				query, _ := url.ParseQuery(html.UnescapeString(raw))
				got = append(got, query.Get("group")+"/"+query.Get("type"))
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("%s on the page of type %q (-want +got):\n%s", action, pageType, diff)
			}
		}
	}
}

func TestAFailingJobHasItsOwnBadge(t *testing.T) {
	for name, c := range map[string]struct {
		job  client.Job
		want string
	}{
		"reminder":           {client.Job{State: "stored", Phase: "scheduled"}, "scheduled"},
		"in a back-off":      {client.Job{State: "stored", Phase: "scheduled", Attempts: 1}, "retrying"},
		"no attempt used":    {client.Job{State: "stored", Phase: "blocked", LastFailure: client.Failure{Reason: "x"}}, "retrying"},
		"running again":      {client.Job{State: "stored", Phase: "running", Attempts: 1}, "running"},
		"cancelled after it": {client.Job{State: "cancelled", Attempts: 1}, "cancelled"},
	} {
		if diff := cmp.Diff(`<span class="badge `+c.want+`">`+c.want+"</span>", htmlOf(t, "job-state", c.job)); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

func TestTimelineStartsWithTheNewestAndMarksRepeats(t *testing.T) {
	traceback := &client.Output{Text: "KeyError"}
	page := &client.Output{Text: "Internal Server Error"}
	job := client.Job{History: []client.Attempt{
		{Number: 1, Output: traceback, Log: &client.Log{Text: "12:00 KeyError"}},
		{Number: 2},
		{Number: 3, Output: page, Log: &client.Log{Text: "TimeoutError"}},
		{Number: 4, Log: &client.Log{Text: "killed"}},
		{Number: 5, Output: traceback, Log: &client.Log{Text: "12:05 KeyError"}},
		{Number: 6, Log: &client.Log{Text: "killed"}},
		{Number: 7, Output: page, Log: &client.Log{Text: "ValueError"}},
		{Number: 8},
	}}
	var got []string
	for _, entry := range timelineOf(job) {
		got = append(got, fmt.Sprint(entry.Number, entry.Repeated))
	}
	if diff := cmp.Diff([]string{"8 false", "7 false", "6 false", "5 false", "4 true", "3 false", "2 false", "1 true"}, got); diff != "" {
		t.Error(diff)
	}
}

func FuzzTextStaysText(f *testing.F) {
	for _, text := range []string{`"><img src=x onerror=alert(1)>`, "' autofocus='", "</pre></table><!--", "a\u202eb\x1b", "\xff\x00", "../..?a=b#c"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if text == "" {
			return
		}
		plain := pagesWith("plain")
		for name, data := range pagesWith(text) {
			want, _ := structureOf(t, name, plain[name])
			got, words := structureOf(t, name, data)
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("%s: the text changed the elements:\n%s", name, diff)
			}
			if !utf8.ValidString(words) || strings.ContainsAny(words, "\u202e\x1b") {
				t.Errorf("%s shows a control character", name)
			}
		}
		if got, err := url.Parse(link("a", "job", "id", text)); err != nil || got.Path != "/flows/a/job" || got.Query().Get("id") != text {
			t.Errorf("the link is %v: %v", got, err)
		}
	})
}

func TestOverviewShowsSources(t *testing.T) {
	if _, text := structureOf(t, "overview", pagesWith("Reading")["overview"]); !strings.Contains(text, "Reading1,200") || !strings.Contains(text, "2 set aside: Reading") {
		t.Errorf("no state, depth and set-aside count in %q", text)
	}
}

func TestPreviewJudgesByTheBytes(t *testing.T) {
	deep := strings.Repeat("[", 600) + strings.Repeat("]", 600)
	long := "a" + strings.Repeat("é", maxTextPreview)
	for body, want := range map[string]preview{
		`{"a":1}`: {Text: "{\n  \"a\": 1\n}"},
		"<b>":     {Text: "<b>"},
		deep:      {Text: deep},
		long:      {Text: long[:maxTextPreview-1], Truncated: true},
		"\x89PNG": {Text: "00000000  89 50 4e 47" + strings.Repeat(" ", 39) + "|.PNG|\n", Binary: true},
	} {
		want.ContentType, want.Size = "image/png", len(body)
		if diff := cmp.Diff(want, previewOf(client.Content{ContentType: "image/png", Body: []byte(body)})); diff != "" {
			t.Error(diff)
		}
	}
}

func TestSlotsOfAWorker(t *testing.T) {
	for want, worker := range map[string]client.Worker{
		"busy idle idle":                     {Slots: 3, Busy: 1, Idle: 2},
		"draining draining closed":           {Slots: 3, Busy: 2, Draining: true},
		"busy" + strings.Repeat(" idle", 31): {Slots: 1000, Busy: 1, Idle: 999},
	} {
		if got := strings.Join(slotsOf(worker), " "); got != want {
			t.Errorf("%+v: %s, want %s", worker, got, want)
		}
	}
}

func TestLargePoolStillShowsDrainingWorkers(t *testing.T) {
	workers := make([]client.Worker, 1000)
	for i := range workers {
		workers[i] = client.Worker{Name: fmt.Sprintf("w-%03d", i), Connected: true, Busy: 1, Draining: i == 999}
	}
	var page overviewPage
	page.addWorkers(workers)
	if last := page.Workers[maxWorkers-1]; last.Name != "w-999" || page.OtherWorkers != 1000-maxWorkers || page.Busy != 999 || page.Draining != 1 {
		t.Errorf("the last is %s, with %d others, %d busy and %d draining", last.Name, page.OtherWorkers, page.Busy, page.Draining)
	}
}

func TestChartsLeaveGapsWhereTheRateIsUnknown(t *testing.T) {
	var (
		h       history
		samples []sample
	)
	for _, s := range []struct {
		at        time.Duration
		session   string
		confirmed uint64
	}{
		{-time.Hour, "a", 0}, // forgotten
		{0, "a", 0},
		{2 * time.Second, "a", 20},
		{2100 * time.Millisecond, "a", 30}, // too soon
		{4 * time.Second, "b", 5},          // a restart
		{time.Minute, "b", 100},            // a hidden tab
		{62 * time.Second, "b", 106},
	} {
		samples = h.record(client.Status{Time: epoch.Add(s.at), Live: &client.Live{Session: s.session, Totals: client.Totals{Confirmed: s.confirmed}}})
	}
	if diff := cmp.Diff([]*float64{nil, ptr.To(10.0), nil, nil, nil, ptr.To(3.0)}, chartsOf(samples)[1].Series[0].Values); diff != "" {
		t.Error(diff)
	}
	if got := recentRates(samples); got == nil || got.Confirmed != 3 {
		t.Errorf("recent rates %+v", got)
	}
}

func TestListContinuesPastEmptyPages(t *testing.T) {
	pages := map[int64]client.Page[int]{0: {Next: 10}, 10: {Next: 20}, 20: {Items: []int{21}}}
	got, err := fillPage(newServer(t), 0, func(after int64, _ int) (client.Page[int], error) { return pages[after], nil })
	if diff := cmp.Diff(pages[20], got); err != nil || diff != "" {
		t.Error(err, diff)
	}
}

func TestADeadLetterShowsItsReasonOnce(t *testing.T) {
	const reason = "the handler answered 422; response: no address"
	job := client.Job{State: "dead-lettered", Reason: reason, History: []client.Attempt{{Reason: reason, Output: &client.Output{Text: "no address\n"}}}}
	_, text := structureOf(t, "job", jobPage{Job: answer[client.Job]{Value: job}, Timeline: timelineOf(job)})
	if n := strings.Count(text, "no address"); n != 1 {
		t.Errorf("the reason appears %d times", n)
	}
}

func TestEveryDropWarnsOfAFinalStep(t *testing.T) {
	letters := pagesWith("a")["dead-letters"].(deadLettersPage)
	letters.Group = ""
	letters.DropWarning = jobtext.MemberDropped
	page := htmlOf(t, "dead-letters", letters)
	if drops, warnings := strings.Count(page, `data-action="/flows/a/drop`), strings.Count(page, jobtext.MemberDropped); drops != warnings || drops == 0 {
		t.Errorf("%d of %d drops warn", warnings, drops)
	}
	letter := answer[client.Job]{Value: client.Job{ID: "a", State: "dead-lettered"}}
	for state, warns := range map[string]bool{"held": true, "waiting": true, "confirmed": false, "": false} {
		page := htmlOf(t, "job", jobPage{Job: letter, Step: client.FinalStep{State: state}})
		if strings.Contains(page, jobtext.MemberDropped) != warns {
			t.Errorf("with a step that is %q, the warning is shown: %t", state, !warns)
		}
	}
}

func TestAJobThatHasEndedOffersToCancelItsFanOuts(t *testing.T) {
	for batches, want := range []bool{false, true} {
		job := answer[client.Job]{Value: client.Job{ID: "a", State: "confirmed", UnfinishedBatches: batches}}
		if strings.Contains(htmlOf(t, "job", jobPage{Job: job}), "Cancel fan-outs") != want {
			t.Errorf("with %d batches, the button is shown: %t", batches, !want)
		}
	}
}

func TestAJobShowsItsUniqueNameAndItsFailureJob(t *testing.T) {
	pages := pagesWith("article-7")
	for name, wanted := range map[string][]string{
		"content":   {`Unique under the name <span class="mono">article-7</span>`},
		"edit-form": {`Yes, under the name <span class="mono">article-7</span>`, "It also keeps its owner."},
		"job":       {`id="failure-job"`, `id="failed-job"`},
	} {
		for _, want := range wanted {
			if page := htmlOf(t, name, pages[name]); !strings.Contains(page, want) {
				t.Errorf("%s lacks %s:\n%s", name, want, page)
			}
		}
	}
}

func TestOverviewCountsRetryingJobs(t *testing.T) {
	page := pagesWith("a")["overview"].(overviewPage)
	page.Status.Value.Counts = &client.Counts{Scheduled: 31, Retrying: 30}
	if _, text := structureOf(t, "overview", page); !strings.Contains(text, "Retrying 30") || strings.Contains(text, "Scheduled 31") {
		t.Errorf("the counts are wrong in %q", text)
	}
}

func TestOnlyARunSaysThatARestartResumes(t *testing.T) {
	page := pagesWith("a")["overview"].(overviewPage)
	for standalone, want := range map[bool]int{false: 0, true: 3} { // the flow twice, and a task
		page.Standalone = standalone
		if got := strings.Count(htmlOf(t, "overview", page), "A restart of the run"); got != want {
			t.Errorf("standalone %t: %d questions say so, want %d", standalone, got, want)
		}
	}
}
