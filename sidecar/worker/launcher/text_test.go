package launcher

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/runtime/protocol"
	appv1 "github.com/workpulling/workpulling/runtime/protocol/app/v1"
)

func TestAJobSetsOnlyItsOwnVariables(t *testing.T) {
	d := &appv1.Delivery{MessageId: "m", Namespace: "shop", Flow: "orders", Attempt: 2, Redelivered: true}
	for key, value := range map[string]string{
		"ce-path": "/job", "ce-width": "a=b\x00", "ce-a=b": "no", "ce-ld_preload": "no", "ld_preload": "no", "path": "no",
		"content-type": "text/csv", protocol.HeaderKey: "tenant", "ce-workpullingpriority": "high",
	} {
		d.Headers = append(d.Headers, &appv1.Header{Key: key, Value: value})
	}
	inherited := []string{"PATH=/bin", "HOME=/", "WORKPULLING_CE_STALE=1", "TRACEPARENT=stale"}
	want := []string{
		"HOME=/", "PATH=/bin:/helper", "TRACEPARENT=", "TRACESTATE=", "WORKPULLING_ATTEMPT=2", "WORKPULLING_CE_PATH=/job",
		"WORKPULLING_CE_WIDTH=a=b\uFFFD", "WORKPULLING_CE_WORKPULLINGPRIORITY=high", "WORKPULLING_CONTENT_TYPE=text/csv",
		"WORKPULLING_EXPIRES=", "WORKPULLING_FLOW=orders", "WORKPULLING_JOB_SOCKET=/j", "WORKPULLING_JOB_TOKEN=t", "WORKPULLING_KEY=tenant",
		"WORKPULLING_MESSAGE_ID=m", "WORKPULLING_NAMESPACE=shop", "WORKPULLING_PRIORITY=high", "WORKPULLING_REDELIVERED=true",
	}
	if diff := cmp.Diff(want, environment(inherited, d, helperVariables{"/helper", "/j", "t"})); diff != "" {
		t.Errorf("environment (-want +got):\n%s", diff)
	}
}

func TestContentType(t *testing.T) {
	for body, want := range map[string]string{
		` {"a": 1}`: "application/json", "{broken": plainText, "42\n": plainText, " ": plainText, "<html><script>": plainText,
		`<?xml version="1.0"?>`: plainText, "\x89PNG\r\n\x1a\n": "image/png", "\x00\x01": "application/octet-stream",
	} {
		if got := contentType([]byte(body)); got != want {
			t.Errorf("contentType(%q) = %q, want %q", body, got, want)
		}
	}
}

func TestParseHelperArgs(t *testing.T) {
	for args, want := range map[string]*helperRequest{
		"progress 100":   {Verb: verbProgress, Percent: 100},
		"extend 90":      {Verb: verbExtend, Duration: 90 * time.Second},
		"retry-after 0":  {Verb: verbRetry},
		"retry-after 5m": {Verb: verbRetry, Duration: 5 * time.Minute},
		"retry-after":    nil, "retry-after -1": nil, "retry-after soon": nil,
		"": nil, "progress": nil, "progress 101": nil, "progress NaN": nil, "extend 0": nil, "extend -1m": nil,
		"replace-worker": {Verb: verbReplace}, "replace-worker now": nil,
		"extend soon": nil, "load-checkpoint x": nil, "other": nil, "save-checkpoint": nil,
	} {
		oversized := bytes.NewReader(make([]byte, protocol.MaxCheckpointBytes+1))
		got, err := parseHelperArgs(strings.Fields(args), oversized)
		if (err != nil) != (want == nil) || want != nil && !cmp.Equal(*want, got) {
			t.Errorf("%q: got %+v, %v; want %+v", args, got, err, want)
		}
	}
}

func FuzzParseHelperArgs(f *testing.F) {
	f.Add("progress 1e1 text")
	f.Add("extend 1h")
	f.Fuzz(func(t *testing.T, args string) {
		request, err := parseHelperArgs(strings.Split(args, " "), strings.NewReader(args))
		if err != nil {
			return
		}
		if raw, err := json.Marshal(request); err != nil || len(raw) > 2*protocol.MaxCheckpointBytes || request.Duration < 0 {
			t.Errorf("the launcher cannot take %+v: %v", request, err)
		}
	})
}

func FuzzErrorLog(f *testing.F) {
	f.Add([]byte("one\r\ntwo\xff\x1b[0m"), uint8(3))
	f.Add(bytes.Repeat([]byte("é"), maxLineBytes), uint8(254))
	f.Fuzz(func(t *testing.T, text []byte, chunk uint8) {
		var logged []byte
		e := &errorLog{emit: func(line []byte) {
			if len(line) > maxLineBytes {
				t.Errorf("a line of %d bytes", len(line))
			}
			logged = append(logged, line...)
		}}
		for rest := text; len(rest) > 0; {
			n, _ := e.Write(rest[:min(len(rest), int(chunk)+1)])
			rest = rest[n:]
		}
		e.flush()
		if want := strings.NewReplacer("\r", "", "\n", "").Replace(string(text)); string(logged) != want {
			t.Errorf("logged %q, want %q", logged, want)
		}
		if !bytes.HasSuffix(text, e.tail) || len(e.tail) != min(len(text), protocol.MaxFailureOutputBytes) {
			t.Errorf("tail = %q", e.tail)
		}
		if line := e.lastLine(); !utf8.ValidString(line) || strings.ContainsAny(line, "\r\n\x1b\x00") {
			t.Errorf("last line = %q", line)
		}
	})
}

func TestAReasonHasNoColorCodes(t *testing.T) {
	e := errorLog{tail: []byte("\x1b[31mno such file\n\x1b[0m")}
	if line := e.lastLine(); line != "no such file" {
		t.Errorf("last line = %q", line)
	}
}
