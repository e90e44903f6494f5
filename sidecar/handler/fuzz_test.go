package handler

import (
	"net/http"
	"strings"
	"testing"
	"time"
	"unicode"
	"unicode/utf8"

	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// FuzzOutcome reads any answer of an app: only a plain 2xx is a success, every wait is within its bounds, and every reason may be sent.
func FuzzOutcome(f *testing.F) {
	f.Add(200, "", "", "", "")
	f.Add(503, "3", "", "", "busy")
	f.Add(429, "Mon, 30 Nov 2026 01:00:00 GMT", "Mon, 30 Nov 2026 00:00:00 GMT", "", "")
	f.Add(422, "-1", "", "", "\xff")
	f.Add(204, "99999999999999", "", "Reject", "")
	f.Fuzz(func(t *testing.T, status int, after, date, outcomeHeader, reason string) {
		answer := &http.Response{StatusCode: status, Header: http.Header{
			"Retry-After": {after}, "Date": {date}, HeaderOutcome: {outcomeHeader}, HeaderReason: {reason},
		}}
		got := outcome(answer, "", 0)
		if got.Outcome == protocol.Confirmed && (status < 200 || status > 299 || outcomeHeader != "") {
			t.Errorf("%d with outcome %q confirms", status, outcomeHeader)
		}
		if got.Outcome < protocol.Confirmed || got.Outcome > protocol.Delayed {
			t.Errorf("outcome %d does not exist", got.Outcome)
		}
		if got.Outcome == protocol.Delayed && (got.RetryAfter < time.Second || got.RetryAfter > protocol.MaxRetryAfter) {
			t.Errorf("a wait of %v", got.RetryAfter)
		}
		if !utf8.ValidString(got.Reason) || len(got.Reason) > protocol.MaxReasonBytes {
			t.Errorf("reason %q", got.Reason)
		}
	})
}

// FuzzAttribute writes any text as an attribute: the header that comes out is printable and holds no more than one line.
func FuzzAttribute(f *testing.F) {
	for _, text := range []string{"", "plain", "a b", "ünï", "\x00\n\"%", "\xff"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, c := range []byte(Attribute(text)) {
			if c < ' ' || c > '~' {
				t.Errorf("%q became %q", text, Attribute(text))
			}
		}
	})
}

// FuzzExcerpt checks that any body yields one short, printable line.
func FuzzExcerpt(f *testing.F) {
	f.Add("text/plain", "a\x1b[2J\xff\r\nb")
	f.Add("application/json", `{"error":"a\u0000"}`)
	f.Fuzz(func(t *testing.T, contentType, body string) {
		got := excerpt(contentType, []byte(body))
		if !utf8.ValidString(got) || got != protocol.ClipExcerpt(got) || strings.ContainsFunc(got, unicode.IsControl) {
			t.Errorf("excerpt %q", got)
		}
	})
}

// FuzzProgress checks that an accepted report keeps its ranges.
func FuzzProgress(f *testing.F) {
	f.Add(`{"percent":40,"message":"a","extendTimeoutSeconds":1e3}`)
	f.Fuzz(func(t *testing.T, body string) {
		report, err := parseProgress(strings.NewReader(body))
		if p, s := ptr.Deref(report.Percent, 0), report.ExtendTimeoutSeconds; err == nil && !(p >= 0 && p <= 100 && s >= 0 && s <= 86400) {
			t.Errorf("accepted %v percent and %v seconds", p, s)
		}
	})
}

func FuzzLimits(f *testing.F) {
	f.Add(`{"maxAttempts":3,"timeoutSeconds":0.5,"initialBackoffSeconds":0,"maxBackoffSeconds":600}`)
	f.Add(`{"maxAttempts":2147483648,"timeoutSeconds":1e300,"initialBackoffSeconds":1e10}`)
	f.Fuzz(func(t *testing.T, body string) {
		limits, _ := parseLimits(strings.NewReader(body))
		wait := limits.Backoff
		inverted := wait.Max != 0 && wait.Max < wait.Initial
		if limits.MaxAttempts < 0 || limits.Timeout < 0 || wait.Initial < 0 || inverted {
			t.Errorf("accepted %+v", limits)
		}
	})
}
