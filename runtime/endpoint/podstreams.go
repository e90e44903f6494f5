package endpoint

import (
	"errors"
	"slices"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/transport"
)

// maxPodStreams is how many streams a pod may have at a time. It needs one; others may have broken without anybody noticing yet.
const maxPodStreams = 8

var errTooManyStreams = errors.New("the pod has opened newer streams than this one, more than it needs")

// podStreams lists each pod's streams by pod UID, oldest first. It limits them so that one pod
// cannot exhaust the producer's memory (I-12).
type podStreams map[string][]podStream

type podStream struct {
	conn delivery.ConnID
	out  *transport.Outbox[protocol.ToWorker]
}

// add registers a stream, and aborts the pod's oldest one if there are too many. That stream's
// unsent messages are dropped, because its peer may not be reading.
func (s podStreams) add(podUID string, opened podStream) {
	s[podUID] = append(s[podUID], opened)
	if streams := s[podUID]; len(streams) > maxPodStreams {
		streams[0].out.Abort(errTooManyStreams)
		s[podUID] = slices.Delete(streams, 0, 1)
	}
}

func (s podStreams) remove(podUID string, conn delivery.ConnID) {
	left := slices.DeleteFunc(s[podUID], func(x podStream) bool { return x.conn == conn })
	if len(left) == 0 {
		delete(s, podUID)
		return
	}
	s[podUID] = left
}
