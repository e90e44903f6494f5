package timetext

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

var now = time.Date(2026, 1, 31, 12, 0, 0, 0, time.FixedZone("", 3600))

func TestSpellings(t *testing.T) {
	show := func(d time.Duration, err error) string {
		if err != nil {
			return ""
		}
		return d.String()
	}
	for text, want := range map[string][2]string{ // as a duration and as an age; "" is a refusal
		"90m": {"1h30m0s", "1h30m0s"}, "1d12h": {"36h0m0s", "36h0m0s"}, "0.1d": {"2h24m0s", "2h24m0s"}, "0": {"0s", "0s"},
		"60\r": {"1m0s", ""}, "2026": {"33m46s", ""}, "+1.5": {"1.5s", ""}, "-1h": {"-1h0m0s", ""},
		"2026-01-31": {"", "12h0m0s"}, "2026-01-31 11:30": {"", "30m0s"}, "2026-01-31T10:59:59.5Z": {"", "500ms"},
		"": {}, "d": {}, "1d2": {}, "1h30": {}, "999999999d": {}, "2026-02-30": {}, "31/01/2026": {},
	} {
		if diff := cmp.Diff(want, [2]string{show(Duration(text)), show(Age(text, now))}); diff != "" {
			t.Errorf("%q (-want +got):\n%s", text, diff)
		}
	}
}

func FuzzStandardSpellingsKeepTheirMeaning(f *testing.F) {
	for _, text := range []string{"1h2m", "1d2h", "0", "2026-01-31T12:00:00+02:00"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, err := Duration(text)
		if want, invalid := time.ParseDuration(text); invalid == nil && (got != want || err != nil) {
			t.Errorf("got %v, %v, want %v", got, err, want)
		}
		got, err = Age(text, now)
		if want, invalid := time.Parse(time.RFC3339, text); invalid == nil && (got != now.Sub(want) || err != nil) {
			t.Errorf("got %v, %v, want the age of %v", got, err, want)
		}
	})
}
