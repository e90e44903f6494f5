package queuetest

import (
	"bytes"
	"errors"
	"strings"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/store"
)

var payloads = []scenario{
	{string(FlippedPayloadBit), func(f *fixture) { damagedPayload(f, FlippedPayloadBit) }},
	{string(MissingPayloadPart), func(f *fixture) { damagedPayload(f, MissingPayloadPart) }},
	{"a job has the type of its headers", func(f *fixture) {
		requests := requestsOf("long-headers", "dead", "untyped", "confirmed")
		requests[0].Job.Headers = map[string]string{"ce-a": strings.Repeat("x", 5000), "ce-type": "mail"}
		requests[1].Job.Headers = map[string]string{"ce-type": "charge"}
		requests[2].Job.Headers = nil
		requests[3].Job.Headers = requests[1].Job.Headers
		f.apply(queue.Batch{Stores: requests})
		f.deadLetter("failed", ref("dead", 2))
		f.confirm(ref("confirmed", 4))
		want := []string{"charge", "", "", "mail", ""}
		if f.hasFeatures() {
			want[2] = "charge"
		}
		for range 2 {
			types, err := store.From(f.q).ReadTypes(f.Context(), []int64{2, 99, 4, 1, 3})
			f.fails("reading types", err, nil)
			f.equal("types", types, want)
			f.reopen()
		}
	}},
	{"the largest payload is intact after a restart", func(f *fixture) {
		payload := f.storeSized("large", protocol.MaxPayloadBytes)
		f.reopen()
		f.equal("payload is intact", bytes.Equal(f.read(f.cursor)[0].Payload, payload), true)
	}},
}

func (f *fixture) storeSized(id string, size int) []byte {
	request := requestOf(id)
	request.Job.Payload = bytes.Repeat([]byte("payload"), size/7+1)[:size]
	f.apply(queue.Batch{Stores: []queue.StoreRequest{request}})
	return request.Job.Payload
}

// damagedPayload takes a damaged job through every operation, until its id can be stored again.
func damagedPayload(f *fixture, damage Damage) {
	f.store("d-1")
	f.storeSized("d-2", 100<<10)
	f.store("d-3")
	job := ref("d-2", 2)
	f.fails("closing", f.q.Close(), nil)
	if f.place.Damage == nil || !f.place.Damage(flow, damage) {
		f.t.Skip("this back-end cannot be damaged in that way")
	}
	f.open()
	f.equal("rows", sequences(f.load()), []int64{1, 2, 3})
	deadLetter := func() {
		_, err := f.q.ReadJobs(f.Context(), []int64{1, 2, 3})
		if damaged, ok := errors.AsType[*queue.DamagedError](err); !ok || ref(damaged.MessageID, damaged.StoreSeq) != job {
			f.Fatalf("error %v, want a DamagedError for %v", err, job)
		}
		f.equal("repeat", f.resubmit("d-2").Verdict, protocol.AlreadyStored)
		f.deadLetter("damaged", job)
		f.equal("rows", sequences(f.reopen()), []int64{1, 3})
		f.equal("dead letter", f.letters()[0].JobRef, job)
	}
	deadLetter()
	_, err := f.q.Redrive(f.Context(), f.epoch, job, "test")
	f.fails("redriving", err, nil)
	deadLetter()
	f.accept(job)
	f.fails("dropping", f.q.Drop(f.Context(), f.epoch, job, "test"), nil)
	f.reopen()
	f.equal("jobs", f.read(1, 2, 3), []protocol.Job{jobOf("d-1"), {}, jobOf("d-3")})
	f.clock.Advance(window)
	f.equal("compacted", f.compact(10), 1)
	f.store("d-2")
}
