package scalerfeed

import (
	"cmp"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"
	"k8s.io/apimachinery/pkg/types"

	"github.com/workpulling/workpulling/internal/scaling/autoscale"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// fullBytes is the size from which a message is followed by another one. It is far below what a client takes.
const fullBytes = 256 << 10

// updates are the messages that bring a client from one snapshot to the next. From nil they are everything; none means that nothing has changed.
func updates(before, now autoscale.Snapshot) (messages []*protocolv1.ScaleMetricsUpdate) {
	message, size := &protocolv1.ScaleMetricsUpdate{Full: before == nil}, 0
	next := func(add int) *protocolv1.ScaleMetricsUpdate {
		if size += add; size > fullBytes {
			message.More = true
			messages = append(messages, message)
			message, size = &protocolv1.ScaleMetricsUpdate{}, add
		}
		return message
	}
	for _, subject := range ordered(now) {
		if was, known := before[subject]; !known || was != now[subject] {
			one := encode(subject, now[subject])
			m := next(proto.Size(one))
			m.Subjects = append(m.Subjects, one)
		}
	}
	for _, subject := range ordered(before) {
		if _, still := now[subject]; !still {
			one := encode(subject, autoscale.Numbers{})
			m := next(proto.Size(one))
			m.Gone = append(m.Gone, one)
		}
	}
	if message.Full || len(message.Subjects)+len(message.Gone) > 0 {
		messages = append(messages, message)
	}
	return messages
}

func ordered(snapshot autoscale.Snapshot) []autoscale.Subject {
	return slices.SortedFunc(maps.Keys(snapshot), func(a, b autoscale.Subject) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
}

func encode(s autoscale.Subject, n autoscale.Numbers) *protocolv1.ScaleNumbers {
	return &protocolv1.ScaleNumbers{
		Kind: string(s.Kind), Namespace: s.Namespace, Name: s.Name, Uid: string(n.UID),
		Backlog: n.Backlog, InFlight: n.InFlight, OldestAgeSeconds: n.OldestAge, Desired: n.Desired, Unknown: n.Unknown, Unheard: n.Unheard,
		Deferred: n.Deferred,
	}
}

func decode(m *protocolv1.ScaleNumbers) (autoscale.Subject, autoscale.Numbers) {
	return autoscale.Subject{Kind: autoscale.Kind(m.Kind), Namespace: m.Namespace, Name: m.Name}, autoscale.Numbers{
		UID: types.UID(m.Uid), Backlog: m.Backlog, InFlight: m.InFlight, OldestAge: m.OldestAgeSeconds, Desired: m.Desired,
		Unknown: m.Unknown, Unheard: m.Unheard, Deferred: m.Deferred,
	}
}
