package schedules

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestClockChanges(t *testing.T) {
	const layout = "01-02T15:04" // in UTC
	for _, c := range []struct{ cron, zone, after, want string }{
		{"30 2 * * *", "Europe/Paris", "03-27T00:00", "03-27T01:30 03-28T01:00 03-29T00:30"},
		{"30 2 * * *", "Europe/Paris", "10-30T00:00", "10-30T00:30 10-31T00:30 11-01T01:30"},
		{"30 2 * * *", "Europe/Paris", "10-31T01:10", "11-01T01:30"},
		{"0,30 2,3 * * *", "Europe/Paris", "03-28T00:00", "03-28T01:00 03-28T01:30 03-29T00:00"},
		{"30 * * * *", "Europe/Paris", "03-28T00:00", "03-28T00:30 03-28T01:30 03-28T02:30"},
		{"*/30 * * * *", "Europe/Paris", "10-31T00:00", "10-31T00:30 10-31T01:00 10-31T01:30 10-31T02:00"},
		{"30 1 * * *", "America/New_York", "11-07T00:00", "11-07T05:30 11-08T06:30"},
		{"@daily", "America/Santiago", "09-04T00:00", "09-04T04:00 09-05T04:00 09-06T03:00"},
		{"15 2 * * *", "Australia/Lord_Howe", "10-01T00:00", "10-01T15:45 10-02T15:30 10-03T15:15"},
	} {
		r := newRule(schedule{Cron: c.cron, TimeZone: c.zone})
		at, _ := time.Parse("2006-"+layout, "2027-"+c.after)
		var got []string
		for range strings.FieldsSeq(c.want) {
			at = r.next(at, at)
			got = append(got, at.Format(layout))
		}
		if diff := cmp.Diff(strings.Fields(c.want), got); diff != "" {
			t.Errorf("%s in %s (-want +got):\n%s", c.cron, c.zone, diff)
		}
	}
}

func TestInvalidRules(t *testing.T) {
	for _, s := range []schedule{
		{}, {Cron: "TZ=UTC"}, {Cron: "@every 1s"}, {Cron: "0 0 30 2 *"}, {Cron: ", * * * *"}, {Cron: "61 * * * *"}, {Cron: "0 0 * * 8"}, {Cron: "0 0 * * 1-7/0"},
		{Cron: "@daily", TimeZone: "Local"}, {Cron: "@daily", TimeZone: "Paris"},
	} {
		if newRule(s).invalid == nil {
			t.Errorf("%+v is accepted", s)
		}
	}
}

func TestSundayIsAlso7(t *testing.T) {
	for days, same := range map[string]string{
		"7": "0", "6,7": "0,6", "5-7": "0,5,6", "FRI-7": "0,5,6", "1-7/2": "0,1,3,5", "2-7/2": "2,4,6", "0-7": "0-6", "7-7": "0", "1-6/7": "1",
	} {
		got := newRule(schedule{Cron: "7 7 7 7 " + days})
		if want := newRule(schedule{Cron: "7 7 7 7 " + same}); got.invalid != nil || *got.fields != *want.fields {
			t.Errorf("%s: got %+v, want the days %s", days, got, same)
		}
	}
}

func TestAStepBeyondItsFieldRunsWithAWarning(t *testing.T) {
	for cron, want := range map[string]bool{
		"*/120 * * * *": true, "0 1,*/48 * * *": true, "0 0 */45 * *": true, "0 0 * * 1-7/14": true,
		"*/60 * * * *": false, "0 */24 * */12 *": false, "@daily": false,
	} {
		if r := newRule(schedule{Cron: cron}); r.invalid != nil || (r.warning != "") != want {
			t.Errorf("%s: got %+v", cron, r)
		}
	}
}

func TestPayloads(t *testing.T) {
	for payload, want := range map[string]string{"": "{} application/json", "[1]": "[1] application/json", "a": "a text/plain; charset=utf-8"} {
		job := newRule(schedule{Payload: payload}).job("id")
		if got := string(job.Payload) + " " + job.Headers["content-type"]; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func FuzzRule(f *testing.F) {
	f.Add("30 2 * * *", "Europe/Paris", uint32(0))
	f.Add("*/5 * * * sun", "America/Santiago", uint32(1e7))
	f.Add("*/90 * * * 1-7/2", "", uint32(0))
	f.Fuzz(func(t *testing.T, cron, zone string, seconds uint32) {
		after := time.Unix(18e8+int64(seconds%1e9), 0).UTC()
		r := newRule(schedule{Cron: cron, TimeZone: zone})
		if next := r.next(after, after); r.invalid == nil && !next.After(after) {
			t.Errorf("%v follows %v", next, after)
		}
	})
}
