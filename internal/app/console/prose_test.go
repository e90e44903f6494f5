package console

import (
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/testkit/problemtest"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

func TestDiagnosisLinksToPages(t *testing.T) {
	for want, d := range map[string]client.Diagnosis{
		`Keys fail. <a href="/flows/f/jobs">Show these jobs</a>`:           {Cause: "Keys fail", Action: client.Action{Verb: "list"}},
		`Stuck. <a href="/flows/f/dead-letters">Show the dead letters</a>`: {Cause: "Stuck", Action: client.Action{Verb: "list", State: "dead-lettered"}},
		`Blocked. <a href="/flows/f/jobs?key=it%27s&amp;state=dead-lettered">Show these jobs</a>`: {
			Cause: "Blocked", Key: "it's", Action: client.Action{Verb: "list", State: "dead-lettered"},
		},
		`Suspended. <a href="/flows/f">Show the Resume button</a>`:            {Cause: "Suspended", Action: client.Action{Verb: "resume"}},
		`Stuck; read <code>workpulling logs f</code>.`:                        {Cause: "Stuck", Remedy: "read `workpulling logs f`"},
		`The app said <code>workpulling jobs list f</code>.`:                  {Cause: "The app said `workpulling jobs list f`"},
		`Job <a href="/flows/f/job?id=a%22b">&#34;a\&#34;b&#34;</a> is slow.`: {Reason: v1alpha1.ReasonJobTimesOut, Job: `a"b`, Cause: `Job "a\"b" is slow`},
	} {
		var got strings.Builder
		if err := templates.ExecuteTemplate(&got, "prose", proseOf("f", d)); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, got.String()); diff != "" {
			t.Error(diff)
		}
	}
}

// A command without a page stays in the remedy, and must reach the console's target when it is copied.
func TestRemediesGetTheHint(t *testing.T) {
	s := &Server{Hint: strings.NewReplacer("logs f`", "logs f --context prod`").Replace}
	d := client.Diagnosis{Cause: "Stuck", Remedy: "read `workpulling logs f`"}
	s.completeRemedy(&d)
	var got strings.Builder
	if err := templates.ExecuteTemplate(&got, "prose", proseOf("f", d)); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff("Stuck; read <code>workpulling logs f --context prod</code>.", got.String()); diff != "" {
		t.Error(diff)
	}
}

func TestAFailingJobLinksToTheRetryingJobsOfItsTask(t *testing.T) {
	report := &protocolv1.FlowStats{
		State: "Running", QueueAvailable: true, FailingJob: "j", FailingJobType: "a <b>", FailingJobReason: "the handler answered 500; response: <i>",
	}
	p := flowstate.Flow{Name: "f", Namespace: "shop"}.Problems(report)[0]
	var got strings.Builder
	if err := templates.ExecuteTemplate(&got, "prose", proseOf("f", client.Diagnosis{Cause: p.Cause, Remedy: p.Remedy, Job: p.Job, Action: p.Action})); err != nil {
		t.Fatal(err)
	}
	const lead, tab = "task &#34;a &lt;b&gt;&#34; fails with &#34;&lt;i&gt;&#34;", `href="/flows/f/jobs?state=retrying&amp;type=a&#43;%3Cb%3E"`
	if !strings.HasPrefix(got.String(), lead) || strings.Count(got.String(), tab) != 1 {
		t.Errorf("the warning is %s", got.String())
	}
}

func TestEveryProblemLinksToItsJobOrKey(t *testing.T) {
	for _, report := range problemtest.TroubledReports() {
		for _, p := range (flowstate.Flow{Name: "f"}).Problems(report.Stats) {
			spans := proseOf("f", client.Diagnosis{Reason: p.Reason, Cause: p.Cause, Remedy: p.Remedy, Job: p.Job, Key: p.Key, Action: p.Action})
			want := url.QueryEscape(p.Job + p.Key)
			if _, flags, found := strings.Cut(p.Remedy, "--state "); found && p.Job == "" {
				want = strings.TrimPrefix(want+"&state="+strings.Trim(strings.Fields(flags)[0], "`;"), "&")
				want = strings.Replace(want, "=unfinished", "=stored", 1) // a link has the API's value
			}
			if !slices.ContainsFunc(spans, func(s span) bool { return strings.HasSuffix(s.Link, want) }) {
				t.Errorf("%s has no link to %q: %v", p.Reason, want, spans)
			}
		}
	}
}
