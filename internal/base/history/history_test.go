package history_test

import (
	"bytes"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/internal/base/history"
	"github.com/workpulling/workpulling/runtime/protocol"
)

func equal[T any](t *testing.T, got, want T) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

func part(text string) history.Part {
	return history.Part{Data: append([]byte(nil), text...), Size: int64(len(text))}
}

func TestLogKeepsItsEnd(t *testing.T) {
	var log history.Log
	for _, step := range []struct {
		offset     int64
		text, want string
		size       int64
		cut        bool
	}{
		{0, "ab", "ab", 2, false},
		{1, "bcd", "abcd", 4, false},
		{0, "ab", "abcd", 4, false},
		{-1, "invalid", "abcd", 4, false},
		{math.MaxInt64, "invalid", "abcd", 4, false},
		{9, "", "abcd", 4, false},
		{9, "gap\xff", "gap\uFFFD", 13, true},
		{13, strings.Repeat("ä", 5000), strings.Repeat("ä", 2048), 10013, true},
		{10013, "!", strings.Repeat("ä", 2047) + "!", 10014, true},
	} {
		_, err := log.WriteAt([]byte(step.text), step.offset)
		text, cut := log.Part().Text()
		equal(t, []any{text, log.Part().Size, cut, err}, []any{step.want, step.size, step.cut, nil})
	}
}

func TestLogKeepsOnlyTheLastStateOfAProgressMeter(t *testing.T) {
	var log history.Log
	var offset int64
	for _, text := range slices.Concat([]string{"start\r", "\n"}, slices.Repeat([]string{"\r1%\r", "2%"}, 2000), []string{"\r100%\nend\r\r\n"}) {
		n, _ := log.WriteAt([]byte(text), offset)
		offset += int64(n)
	}
	equal(t, log.Part(), part("start\r\n100%\nend\r\r\n"))
}

func TestInputIsWholeOrAbsent(t *testing.T) {
	for _, headers := range []map[string]string{{}, {"a": " b:c", "empty": ""}} {
		payload := bytes.Repeat([]byte("\n"), history.MaxInputBytes-len(history.InputOf(headers, nil).Data))
		gotHeaders, gotPayload := history.InputOf(headers, payload).Job()
		equal(t, []any{gotHeaders, gotPayload}, []any{headers, payload})
		equal(t, history.InputOf(headers, payload).Payload(), payload)
		kept := history.Settings{Inputs: true}.Select(&history.Parts{Input: history.InputOf(headers, append(payload, 0))})
		equal(t, kept.Input, history.Part{Size: history.MaxInputBytes + 1, Loss: history.TooLarge})
	}
}

func TestSelectDoesNotTrustTheWorker(t *testing.T) {
	large := history.Part{Data: make([]byte, 1<<20), Size: -1}
	sent := &history.Parts{Log: large, Input: large}
	kept := history.Settings{Logs: true, Inputs: true}.Select(sent)
	equal(t, kept.Bytes(), history.MaxLogBytes)
	equal(t, history.Settings{}.Select(sent), history.Parts{})
	equal(t, history.Settings{Logs: true}.Select(nil), history.Parts{Log: history.Part{Loss: history.NotSent}})
}

func TestStoredForm(t *testing.T) {
	answer := history.Output{ContentType: "a/b; c", Body: []byte("no"), Size: 7}
	stored := history.Output{ContentType: "\x1fhistory 2 7 0 3 3 0 6 6 0 a/b; c", Body: []byte("nolog\ninput"), Size: 11}
	_, parts := history.Split(stored)
	equal(t, parts, history.Parts{Log: part("log"), Input: part("\ninput")})
	stored.Body = stored.Body[:10]
	got, parts := history.Split(stored)
	equal(t, got, answer)
	equal(t, parts, history.Parts{Log: part("log"), Input: history.Part{Size: 6, Loss: history.CutByQueue}})
}

func FuzzSplit(f *testing.F) {
	f.Add("\x1fhistory 0 0 0 3 3 0 3 3 0 ", "forged")
	f.Add("\x1fhistory 9223372036854775807 0 0 1 1 0 -1 3 0 ", "forged")
	f.Add(strings.Repeat("a", protocol.MaxContentTypeBytes), "answer")
	f.Fuzz(func(t *testing.T, contentType, body string) {
		raw := history.Output{ContentType: contentType, Body: []byte(body)}
		answer, parts := history.Split(raw)
		parts.Log.Text()
		parts.Input.Job()
		parts.Input.Payload()
		equal(t, bytes.HasPrefix(raw.Body, slices.Concat(answer.Body, parts.Log.Data, parts.Input.Data)), true)

		// Whatever a handler answers stays its answer.
		clipped := history.Output(protocol.Output(raw).Clip(protocol.Nacked, 0))
		answer, parts = history.Split(clipped)
		equal(t, string(answer.Body), string(clipped.Body))
		equal(t, parts, history.Parts{})
	})
}
