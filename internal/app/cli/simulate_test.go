package cli

import (
	"strings"
	"testing"

	"github.com/workpulling/workpulling/internal/app/cli/rows"
)

func TestSimulateReportsCostAndWaitsOrTheCause(t *testing.T) {
	const header, one = "arrival,duration\n", "arrival,duration\n0,10\n"
	for _, c := range []struct {
		trace, flags string
		code         int
		want         string
	}{
		{one, "-o json", 0, `"podSeconds": 342, "workSeconds": 10, "waitSeconds": { "p50": 31, "p95": 31, "p99": 31,`},
		{one, "--start-time 5s --scale-down-delay 0s --spare-slots 3 --concurrency 2", 0, "34 pod seconds, 3.40 for each"},
		{one, "--target-wait 60s", 0, "42 pod seconds"},
		{one, "--target-wait 10s", 0, "takes longer to start"},
		{header + "0,100\n0,100\n", "--target-wait 60s --max-replicas 1", 0, "raise maxReplicas"},
		{"\ufeffid;Duration;Arrival\r\na;2;1700000001\r\nb;3;1.7e9\r\n", "--min-replicas 1", 0, "longest 2.0s"},
		{"0,10\n", "--no-header --target-wait 60s", 0, "42 pod seconds"},
		{"note,arrival,duration\n5\" disk,0,10\n", "", exitFailed, "add --quotes none"},
		{"note,arrival,duration\n5\" disk,0,10\n", "--quotes none --target-wait 60s", 0, "42 pod seconds"},
		{"arrival:duration\n0:10\n", "", exitFailed, "add --header-line or --delimiter"},
		{"arrival:duration\n0:10\n", "--delimiter : --target-wait 60s", 0, "42 pod seconds"},
		{header, "", exitFailed, "no jobs"},
		{"start,length\n1,2\n", "", exitFailed, "must name the columns"},
		{one + "1,NaN\n", "", exitFailed, `line 3: duration is "NaN"`},
		{one + "-1,1\n", "", exitFailed, `line 3: arrival is "-1"`},
		{one + "1700000000000,1\n", "", exitFailed, "give seconds"},
		{one, "--min-replicas 3 --max-replicas 2", exitUsage, "--max-replicas 2: give a value from 3"},
		{one, "--target-wait -1s", exitUsage, "--target-wait -1s"},
		{one, "--trace=", exitUsage, "--trace is required"},
	} {
		var out strings.Builder
		root := command("")
		root.SetArgs(strings.Fields("simulate --trace - " + c.flags))
		root.SetIn(strings.NewReader(c.trace))
		root.SetOut(&out)
		root.SetErr(&out)
		code := execute(t.Context(), root)
		if got := strings.Join(strings.Fields(out.String()), " "); code != c.code || !strings.Contains(got, c.want) {
			t.Errorf("%q %s: got %d and %s, want %d and %s", c.trace, c.flags, code, got, c.code, c.want)
		}
	}
}

func FuzzReadTrace(f *testing.F) {
	f.Add("arrival,duration\n0,1.5\n1e9,0\n")
	f.Add("duration;arrival\r\n\"NaN\";-Inf\r\n")
	f.Fuzz(func(t *testing.T, text string) {
		jobs, err := readTrace(strings.NewReader(text), rows.Options{})
		if (err == nil) == (len(jobs) == 0) {
			t.Fatalf("%d jobs and the error %v", len(jobs), err)
		}
		for _, job := range jobs {
			if valid := job.Arrival >= 0 && job.Arrival <= maxArrival && job.Duration >= 0 && job.Duration <= maxDuration; !valid {
				t.Errorf("accepted %+v", job)
			}
		}
	})
}
