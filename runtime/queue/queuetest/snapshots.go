package queuetest

import (
	"bytes"
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

var snapshots = []scenario{
	{"an import behaves like the exported queue", func(f *fixture) {
		ids := f.storeEveryState()
		want, rows, exported := f.snapshot(ids...), f.load(), f.export(nil)
		f.equal("records", len(exported.Records), len(ids)-1)
		g := f.emptyQueue()
		secret, epoch := g.state.Secret, g.epoch
		g.fails("importing", g.restore(exported, nil), nil)
		_, err := g.q.Apply(g.Context(), epoch, queue.Batch{Stores: requestsOf("stale")})
		g.fails("a writer from before the import", err, queue.ErrFenced)
		for _, load := range []func() []queue.Row{g.load, g.reopen} {
			g.equal("rows", load(), rows)
			g.equal("jobs", g.snapshot(ids...), want)
			g.equal("export", g.export(nil), exported)
			g.equal("keeps its secret and raises its epoch", g.state.Secret == secret && g.epoch > epoch, true)
			g.equal("format", g.state.Format, f.state.Format)
		}
		g.equal("repeat", g.resubmit("confirmed").Verdict, protocol.AlreadyConfirmed)
		for _, each := range []*fixture{f, g} {
			each.equal("compacted within the window", each.compact(100), 0)
			each.clock.Advance(window)
			each.equal("compacted", each.compact(100), 2)
			_, err := each.q.Redrive(each.Context(), each.epoch, each.letters()[0].JobRef, "again")
			each.fails("redriving", err, nil)
			each.confirm(rows[0].JobRef)
			each.store("forgotten")
		}
		g.equal("export after the same work", g.export(nil), f.export(nil))
	}},
	{"an export is of one moment and lets the writer go on", func(f *fixture) {
		refs := f.store(numbered("old", 5000)...)
		f.reopen()
		refs = append(refs, f.store("recent")...)
		want := f.export(nil)
		f.equal("export", f.export(func() {
			f.accept(refs...)
			f.confirm(refs...)
			f.clock.Advance(window)
			f.compact(len(refs))
			for _, id := range numbered("old", 4) {
				f.storeSized(id, 4<<20)
			}
		}), want)
	}},
	{"an import is invisible until it is complete", func(f *fixture) {
		f.store(numbered("job", 10_000)...)
		exported, g, stop := f.export(nil), f.emptyQueue(), errors.New("stop")
		g.fails("importing", g.restore(exported, func() error {
			g.equal("rows while staged", len(g.load()), 0)
			return stop
		}), stop)
		g.equal("export", g.export(nil), contents{})
		g.fails("importing again", g.restore(exported, nil), nil)
		g.equal("rows", len(g.reopen()), len(exported.Records))
	}},
	{"an import needs a queue that never stored a job", func(f *fixture) {
		f.store("a", "b")
		exported, g := f.export(nil), f.emptyQueue()
		f.fails("importing", f.restore(exported, nil), queue.ErrNotEmpty)
		exported.Records = exported.Records[1:]
		g.fails("importing while a job comes", g.restore(exported, func() error { g.store("c"); return nil }), queue.ErrNotEmpty)
		g.equal("rows", sequences(g.reopen()), []int64{1})
	}},
	{"an import refuses a repeated id", func(f *fixture) {
		f.store("a", "b", "c")
		exported, g := f.export(nil), f.emptyQueue()
		exported.Records[2].MessageID = "a"
		g.fails("importing", g.restore(exported, nil), protocol.ErrInvalid)
		g.equal("export", g.export(nil), contents{})
	}},
	{"the largest payload raises the format of the import", func(f *fixture) {
		payload, g := f.storeSized("large", protocol.MaxPayloadBytes), f.emptyQueue()
		g.fails("importing", g.restore(f.export(nil), nil), nil)
		f.load()
		g.load()
		g.equal("format", g.state.Format, f.state.Format)
		g.equal("payload is intact", bytes.Equal(g.read(1)[0].Payload, payload), true)
	}},
	{"a damaged payload travels as a dead letter", func(f *fixture) {
		f.store("d-1")
		f.storeSized("d-2", 100<<10)
		f.store("d-3")
		f.fails("closing", f.q.Close(), nil)
		if f.place.Damage == nil || !f.place.Damage(flow, FlippedPayloadBit) {
			f.t.Skip("this back-end cannot be damaged in that way")
		}
		f.open()
		exported, g := f.export(nil), f.emptyQueue()
		g.fails("importing", g.restore(exported, nil), nil)
		g.equal("rows", sequences(g.load()), []int64{1, 3})
		g.equal("export", g.export(nil), exported)
		_, err := g.q.ReadJobs(g.Context(), []int64{2})
		_, damaged := errors.AsType[*queue.DamagedError](err)
		g.equal("reads as damaged", damaged, true)
		g.fails("dropping", g.q.Drop(g.Context(), g.epoch, ref("d-2", 2), "test"), nil)
	}},
}

// contents is a queue.Snapshot that was read to its end.
type contents struct {
	Cursor  int64
	Audit   []queue.AuditLine
	Records []queue.Record

	Metadata     []queue.Metadata
	Results      []queue.StoredResult
	Callbacks    []queue.Callback
	LastCallback int64
}

// storeEveryState returns the ids of one job in each state.
func (f *fixture) storeEveryState() []string {
	ids := []string{"pending", "retried", "dead", "dropped", "confirmed", "orphan", "finished-orphan", "forgotten"}
	refs := f.store(ids...)
	f.accept(slices.Concat(refs[:5], refs[7:])...)
	f.confirm(refs[7])
	f.clock.Advance(window)
	f.compact(1)
	f.apply(queue.Batch{Attempts: []queue.AttemptRecord{{JobRef: refs[1], Attempts: 2, Uncounted: 1, LastReason: "503"}}})
	f.deadLetter("rejected", refs[2], refs[3])
	f.fails("dropping", f.q.Drop(f.Context(), f.epoch, refs[3], "by a test"), nil)
	f.clock.Advance(time.Second)
	f.confirm(refs[4], refs[6])
	return ids
}

// emptyQueue returns a fixture in a new place, at the same time.
func (f *fixture) emptyQueue() *fixture {
	g := newFixture(f.t, f.reporter, f.backend)
	g.clock.Advance(f.clock.Now().Sub(g.clock.Now()))
	return g
}

// export calls meanwhile, unless it is nil, after the first record.
func (f *fixture) export(meanwhile func()) (c contents) {
	exporter, ok := f.q.(queue.Exporter)
	if !ok {
		f.t.Skip("this back-end does not export")
	}
	f.fails("exporting", exporter.Export(f.Context(), func(s queue.Snapshot) error {
		c.Cursor, c.Audit = s.Cursor, append(c.Audit, s.Audit...)
		for r, err := range s.Records {
			if err != nil {
				return err
			}
			if c.Records = append(c.Records, r); len(c.Records) == 1 && meanwhile != nil {
				meanwhile()
			}
		}
		c.LastCallback = s.LastCallback
		return errors.Join(collect(s.Metadata, &c.Metadata), collect(s.Results, &c.Results), collect(s.Callbacks, &c.Callbacks))
	}), nil)
	return c
}

func collect[T any](values iter.Seq2[T, error], into *[]T) error {
	if values == nil {
		return nil
	}
	for value, err := range values {
		if err != nil {
			return err
		}
		*into = append(*into, value)
	}
	return nil
}

func stream[T any](values []T) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for _, value := range values {
			if !yield(value, nil) {
				return
			}
		}
	}
}

func (f *fixture) restore(c contents, beforeCommit func() error) error {
	importer, ok := f.q.(queue.Importer)
	if !ok {
		f.t.Skip("this back-end does not import")
	}
	err := importer.Import(f.Context(), queue.Snapshot{
		Cursor: c.Cursor, Audit: c.Audit, Records: stream(c.Records), Metadata: stream(c.Metadata),
		Results: stream(c.Results), Callbacks: stream(c.Callbacks), LastCallback: c.LastCallback,
	}, beforeCommit)
	if err == nil {
		f.cursor = c.Cursor
	}
	return err
}
