package prober

import (
	"strings"
	"testing"
	"time"
)

// goodFeatureRun returns two jobs of each feature that kept the rules. Their ids begin with 1 and 2.
func goodFeatureRun() (map[string]Record, map[string][]Run) {
	records, runs := map[string]Record{}, map[string][]Run{}
	for _, f := range features {
		for i, n := range []string{"1", "2"} {
			id, began := n+featureMark+string(f), Moment(delay)*Moment(i+1)
			r := Record{SHA256: "hash", Accepted: true, Sequence: int64(i), State: StateConfirmed, Result: "hash"}
			runs[id] = []Run{{Attempt: 1, Began: began, Ended: began + 1, Status: 200}}
			switch f {
			case expired:
				r.State, runs[id] = StateDeadLettered, nil
			case cancelled:
				r.State, r.CancelledAt, runs[id][0].Status = StateCancelled, began, 503
			case resumed:
				runs[id] = []Run{{Attempt: 1, Status: 500, Saved: true}, {Attempt: 2, Status: 200, Resumed: true}}
			default:
			}
			r.Callback = r.State
			records[id] = r
		}
	}
	return records, runs
}

func TestJudgeFeaturesFindsEachBrokenRule(t *testing.T) {
	for name, tc := range map[string]struct {
		id    string
		spoil func(*Record, *[]Run)
		want  string
	}{
		"nothing":          {"1+high", func(*Record, *[]Run) {}, ""},
		"early":            {"1+delayed", func(r *Record, _ *[]Run) { r.SubmittedAt++ }, "started early"},
		"expired":          {"1+expired", func(_ *Record, runs *[]Run) { *runs = []Run{{}} }, "had expired"},
		"out of order":     {"1+key-a", func(r *Record, _ *[]Run) { r.Sequence = 9 }, "started before 2+key-a"},
		"at the same time": {"1+key-b", func(_ *Record, runs *[]Run) { (*runs)[0].Ended += Moment(time.Hour) }, "started before 1+key-b"},
		"after its cancellation": {
			"1+cancelled", func(_ *Record, runs *[]Run) { (*runs)[0].Began += Moment(time.Minute) }, "after its cancellation",
		},
		"lost checkpoint": {"1+resumed", func(_ *Record, runs *[]Run) { (*runs)[1].Resumed = false }, "did not receive"},
		"another result":  {"1+low", func(r *Record, _ *[]Run) { r.Result = "other" }, `has the result "other"`},
		"no callback":     {"1+cancelled", func(r *Record, _ *[]Run) { r.Callback = "" }, `its callback says ""`},
	} {
		t.Run(name, func(t *testing.T) {
			records, runs := goodFeatureRun()
			record, itsRuns := records[tc.id], runs[tc.id]
			tc.spoil(&record, &itsRuns)
			records[tc.id], runs[tc.id] = record, itsRuns
			got := strings.Join(JudgeFeatures(records, runs), "\n")
			if !strings.Contains(got, tc.want) || (got == "") != (tc.want == "") {
				t.Errorf("faults %q, want %q", got, tc.want)
			}
		})
	}
	if got := JudgeFeatures(nil, nil); len(got) != len(features) {
		t.Errorf("a run without jobs has the faults %q, want one for each feature", got)
	}
}
