package workpulling

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"net/netip"
	"strings"
	"testing"
	"time"
	"uuid"
)

type withAccount[T any] struct {
	Account T `json:"account,omitzero"`
}

// trimmed has several forms of one value.
type trimmed string

func (s *trimmed) UnmarshalText(text []byte) error {
	*s = trimmed(strings.TrimSpace(string(text)))
	return nil
}

// colour is read from a name, and written as a number that it cannot read.
type colour int

func (c *colour) UnmarshalJSON(text []byte) error {
	if string(text) != `"red"` && string(text) != "null" {
		return errors.New("no colour")
	}
	*c = 1
	return nil
}

func runPerAccount[T any](t *testing.T, payload string) string {
	t.Helper()
	nothing := func(context.Context, withAccount[T]) (struct{}, error) { return struct{}{}, nil }
	job := jobOfTask("book")
	job.Payload = []byte(payload)
	return RunJob(t.Context(), Tasks(NewTask("book", nothing, TaskOptions{Concurrency: 1, Per: "account"})), job).Outcome
}

func submitPerAccount[T any](t *testing.T, values ...T) {
	t.Helper()
	for _, value := range values {
		payload, err := encodeInput(withAccount[T]{value})
		equal(t, err, nil)
		equal(t, runPerAccount[T](t, string(payload)), "confirmed")
	}
}

func TestAValueThatSubmitWritesIsNeverRejected(t *testing.T) {
	submitPerAccount(t, 0, -7, int64(math.MaxInt64))
	submitPerAccount(t, 0, 0.1, 1e-7, 1e22, math.MaxFloat64)
	submitPerAccount(t, float32(0.1), 1e30)
	submitPerAccount(t, true, false)
	submitPerAccount(t, "", "Ünal <&>", "1e999")
	submitPerAccount(t, nil, new(0), new(1))
	submitPerAccount(t, time.Time{}, time.Unix(1_800_000_000, 123).In(time.FixedZone("", 7200)))
	submitPerAccount(t, uuid.NewV7())
	submitPerAccount(t, netip.MustParseAddr("2001:db8::1"))
	submitPerAccount(t, json.Number("1.50"))
	submitPerAccount(t, []byte("abc"))
	submitPerAccount[any](t, nil, 1, map[string]any{"a": []any{1.5, "b"}})
}

func TestAValueThatDecodesToAnotherLockIsRejected(t *testing.T) {
	for _, c := range []struct {
		run           func(*testing.T, string) string
		payload, want string
	}{
		{runPerAccount[int], `{"account": 0}`, "confirmed"},
		{runPerAccount[int], `{"ACCOUNT": 7}`, "rejected"},
		{runPerAccount[trimmed], `{"account": "a"}`, "confirmed"},
		{runPerAccount[trimmed], `{"account": " a"}`, "rejected"},
		{runPerAccount[uuid.UUID], `{"account": "8C9F3B1E-AAAA-4BBB-8CCC-0123456789AB"}`, "confirmed"},
		{runPerAccount[netip.Addr], `{"account": "2001:db8:0::1"}`, "rejected"},
		{runPerAccount[time.Time], `{"account": "2026-03-01T10:00:00.000+00:00"}`, "confirmed"},
		{runPerAccount[colour], `{"account": "red"}`, "confirmed"},
	} {
		if got := c.run(t, c.payload); got != c.want {
			t.Errorf("%s is %s, want %s", c.payload, got, c.want)
		}
	}
}
