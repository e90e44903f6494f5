package jetstream

import (
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/source"
)

// checkTrouble expects none if want is empty.
func checkTrouble(t *testing.T, got source.Trouble, want string) {
	t.Helper()
	if !strings.Contains(got.Cause, want) || (got.Cause == "") != (want == "") || (got.Remedy == "") != (want == "") {
		t.Errorf("got %+v, want the cause %q", got, want)
	}
}

func TestOnlyLastingDelaysAreBlocked(t *testing.T) {
	now := time.Unix(1000, 0)
	later := now.Add(time.Second)
	for name, c := range map[string]struct {
		reader         *reader
		unread         uint64
		unacknowledged int
		ackWait        time.Duration
		want           string
	}{
		"idle":                      {&reader{emptyFor: time.Hour}, 0, 0, time.Hour, ""},
		"not reading":               {&reader{}, 5, 0, time.Hour, ""},
		"usual strict wait":         {&reader{orderedFrom: later}, 5, 2, ackWait, ""},
		"long strict wait":          {&reader{orderedFrom: later}, 5, 1, time.Hour, "keep their order"},
		"full until redelivery":     {&reader{emptyFor: ackWait}, 5, 2, ackWait, ""},
		"full of held messages":     {&reader{emptyFor: time.Hour, held: map[string]*nats.Msg{"a": {}, "b": {}}}, 5, 2, ackWait, ""},
		"full while others advance": {&reader{emptyFor: time.Hour, lastDelivery: 7}, 5, 2, ackWait, ""},
		"full and stalled":          {&reader{emptyFor: time.Hour}, 5, 2, ackWait, "max_ack_pending of 2"},
		"full of bad messages":      {&reader{aside: map[string]time.Time{"a": now, "b": now}}, 5, 2, ackWait, "set aside"},
		"another client works":      {&reader{emptyFor: time.Hour}, 0, 1, 30 * time.Second, ""},
		"late redelivery":           {&reader{emptyFor: time.Hour}, 0, 1, time.Hour, "after 1h"},
		"unknown cause":             {&reader{emptyFor: time.Hour}, 5, 0, ackWait, "delivers none"},
	} {
		t.Run(name, func(t *testing.T) {
			info := &jetstream.ConsumerInfo{
				NumPending: c.unread, NumAckPending: c.unacknowledged, Config: jetstream.ConsumerConfig{AckWait: c.ackWait, MaxAckPending: 2},
			}
			checkTrouble(t, c.reader.measure(info, now).Blocked, c.want)
		})
	}
}

func TestSettingsThatAConsumerLacksAreReported(t *testing.T) {
	type spec = runtimeconfig.JetStreamSource
	users := jetstream.ConsumerConfig{FilterSubjects: []string{"a", "b"}, DeliverPolicy: jetstream.DeliverByStartSequencePolicy}
	for name, c := range map[string]struct {
		spec        spec
		defaultName bool
		actual      jetstream.ConsumerConfig
		want        string
	}{
		"a user's consumer":          {spec{}, false, users, ""},
		"subjects in another order":  {spec{Subjects: []string{"b", "a"}}, true, users, ""},
		"every subject":              {spec{Subjects: []string{">"}}, true, newConsumer(spec{}), ""},
		"other subjects":             {spec{Subjects: []string{"a"}}, false, users, "subjects"},
		"subjects removed":           {spec{}, false, newConsumer(spec{Subjects: []string{"a"}}), "subjects"},
		"subjects removed, unmarked": {spec{}, true, users, "subjects"},
		"default start spelled out":  {spec{Start: "All"}, true, newConsumer(spec{}), ""},
		"other start":                {spec{Start: "New"}, false, users, "start is New"},
		"start removed":              {spec{}, true, newConsumer(spec{Start: "New"}), "start is All"},
	} {
		t.Run(name, func(t *testing.T) { checkTrouble(t, unapplied(c.spec, c.defaultName, c.actual), c.want) })
	}
}

func TestVersionsCompareByNumber(t *testing.T) {
	for version, want := range map[string]bool{"2.9.30": true, "2.10.3-RC.1": true, "2.10.29": false, "3.0.0": false, "": false} {
		if got := olderThan(version, 2, 10, 29); got != want {
			t.Errorf("olderThan(%q) = %t, want %t", version, got, want)
		}
	}
}
