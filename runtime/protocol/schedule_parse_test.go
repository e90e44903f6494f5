package protocol_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/runtime/protocol"
)

var noon = time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)

// headersOf parses lines of key=value.
func headersOf(text string) map[string]string {
	headers := map[string]string{}
	for line := range strings.SplitSeq(text, "\n") {
		key, value, _ := strings.Cut(line, "=")
		headers[key] = value
	}
	return headers
}

var validOptions = map[string]*protocol.Schedule{
	"content-type=text/plain":                             nil,
	"workpulling-tenant=a\nce-workpullingattempt=2":       nil,
	"workpulling-no-data=true":                            nil,
	"workpulling-delay=0\nworkpulling-priority=normal":    nil,
	"workpulling-not-before=0001-01-01T00:00:00Z":         nil,
	"workpulling-delay=90":                                {NotBefore: noon.Add(90 * time.Second)},
	"workpulling-delay=0.25":                              {NotBefore: noon.Add(250 * time.Millisecond)},
	"ce-workpullingdelay=1h30m":                           {NotBefore: noon.Add(90 * time.Minute)},
	"workpulling-delay=87600h":                            {NotBefore: noon.AddDate(0, 0, 3650)},
	"workpulling-not-before=2026-01-31t14:00:00.5+01:00":  {NotBefore: noon.Add(time.Hour + 500*time.Millisecond)},
	"workpulling-not-before=2026-01-31T12:00:60Z":         {NotBefore: noon.Add(time.Minute)},
	"workpulling-expires=2026-01-31T12:00:00.0000000011Z": {Expires: noon.Add(2)},
	"workpulling-expires=2026-01-31T12:00:00.0000000010Z": {Expires: noon.Add(1)},
	"ce-workpullingexpires=2026-01-31T11:00:00Z":          {Expires: noon.Add(-time.Hour)},
	"workpulling-expires=2h\nworkpulling-delay=1h":        {NotBefore: noon.Add(time.Hour), Expires: noon.Add(2 * time.Hour)},
	"workpulling-priority=high":                           {Priority: protocol.PriorityHigh},
	"ce-workpullingpriority=low":                          {Priority: protocol.PriorityLow},
	"workpulling-key=Zoë 1\nce-workpullingkey=Zoë 1":      {Key: "Zoë 1"},
	"workpulling-key=" + strings.Repeat("k", 256):         {Key: strings.Repeat("k", protocol.MaxKeyBytes)},
}

func TestParseScheduleReadsOptions(t *testing.T) {
	for text, want := range validOptions {
		got, err := protocol.ParseSchedule(headersOf(text), noon)
		if diff := cmp.Diff(want, got); err != nil || diff != "" {
			t.Errorf("%q: error %v (-want +got):\n%s", text, err, diff)
		}
	}
}

// invalidOptions are refused with an error that names their first header.
var invalidOptions = []string{
	"workpulling-delay=", "workpulling-delay=-1", "workpulling-delay=+1s", "workpulling-delay=2d", "workpulling-delay=1e3",
	"workpulling-delay=1h30", "workpulling-delay=1790000000", "workpulling-delay=99999999999999999999", "ce-workpullingdelay=soon",
	"workpulling-not-before=2026-01-31T12:00:00", "workpulling-not-before=2026-02-30T12:00:00Z", "workpulling-not-before=90",
	"workpulling-not-before=2026-01-31T1:00:00Z", "workpulling-not-before=2026-01-31T12:00:00+24:00",
	"workpulling-not-before=9999-01-01T00:00:00Z", "workpulling-not-before=2026-01-31T13:00:00Z\nworkpulling-delay=1",
	"workpulling-expires=0", "workpulling-expires=never", "workpulling-expires=0001-01-01T00:00:00Z",
	"workpulling-expires=1970-01-01T00:00:00Z", "workpulling-expires=100000h", "workpulling-expires=1h\nworkpulling-delay=1h",
	"workpulling-priority=", "workpulling-priority=1", "workpulling-priority=high, low",
	"workpulling-key=", "workpulling-key=a\tb", "workpulling-key=" + strings.Repeat("k", protocol.MaxKeyBytes+1),
	"ce-workpullingkey=a\nworkpulling-key=b",
	"workpulling-dealy=1", "workpulling-notbefore=1", "workpulling_not_before=1", "workpullingkey=a", "ce-workpulling-key=a",
	"workpulling-keys=a", "ce-workpullingexpire=1", "workpulling-priorty=high",
}

func TestParseScheduleNamesTheInvalidOption(t *testing.T) {
	for _, text := range invalidOptions {
		name, _, _ := strings.Cut(text, "=")
		got, err := protocol.ParseSchedule(headersOf(text), noon)
		if got != nil || !errors.Is(err, protocol.ErrInvalid) || !strings.Contains(err.Error(), name+" ") {
			t.Errorf("%q: got %v and the error %v, want ErrInvalid that names %s", text, got, err, name)
		}
	}
}

func TestHasOptionsDoesNotAllocate(t *testing.T) {
	headers := headersOf("content-type=text/plain\nce-id=1\nworkpulling-no-data=true\nce-workpullingattempt=1")
	if n := testing.AllocsPerRun(10, func() { protocol.HasOptions(headers) }); n != 0 {
		t.Errorf("%v allocations, want none", n)
	}
}

func FuzzParseSchedule(f *testing.F) {
	for text := range validOptions {
		f.Add(text)
	}
	for _, text := range invalidOptions {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		headers := headersOf(text)
		s, err := protocol.ParseSchedule(headers, noon)
		if (s != nil || err != nil) && !protocol.HasOptions(headers) {
			t.Fatalf("HasOptions misses %v, %v", s, err)
		}
		if err != nil && !errors.Is(err, protocol.ErrInvalid) {
			t.Fatalf("the error %v is not ErrInvalid", err)
		}
		if s == nil {
			return
		}
		if latest := noon.AddDate(0, 0, 3650); s.IsZero() || s.NotBefore.After(latest) || s.Expires.After(latest) ||
			!s.Expires.IsZero() && !s.Expires.After(s.NotBefore) {
			t.Fatalf("the schedule %+v is outside the limits", s)
		}
		if s.Key != protocol.KeyOf(headers) || s.Priority != protocol.PriorityOf(headers) {
			t.Fatalf("KeyOf or PriorityOf disagree with %+v", s)
		}
		asked, err := time.Parse(time.RFC3339Nano, headers[protocol.HeaderNotBefore])
		if err == nil && asked.After(noon) && s.NotBefore.Before(asked) {
			t.Fatalf("%v is earlier than %v", s.NotBefore, asked)
		}
	})
}
