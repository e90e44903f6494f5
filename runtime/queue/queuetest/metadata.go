package queuetest

import (
	"bytes"
	"errors"
	"strings"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

func entry(key, value string) queue.Metadata { return queue.Metadata{Key: key, Value: []byte(value)} }

func (f *fixture) writeMetadata(changes ...queue.Metadata) {
	f.Helper()
	f.equal("writing metadata", f.features().WriteMetadata(f.Context(), f.epoch, changes, nil), nil)
}

func (f *fixture) listMetadata(after, before string, limit int) []queue.Metadata {
	f.Helper()
	found, err := f.features().ListMetadata(f.Context(), after, before, limit)
	f.equal("listing metadata", err, nil)
	return append([]queue.Metadata{}, found...)
}

var metadata = []scenario{
	{"values are set, replaced and removed, and share no memory with the caller", func(f *fixture) {
		largest := entry(strings.Repeat("k", queue.MaxMetadataKeyBytes), strings.Repeat("\xff", queue.MaxMetadataValueBytes))
		f.writeMetadata(entry("a", "old"), entry("ab", "stays"), entry("gone", "x"), largest)
		f.reopen()
		replaced := entry("a", "new")
		f.writeMetadata(replaced, entry("gone", ""), entry("never", ""))
		clear(replaced.Value)
		f.checkAcrossRestart(func() {
			values, err := f.features().ReadMetadata(f.Context(), []string{"gone", "ab", "a", "never", "a", largest.Key})
			f.equal("error", err, nil)
			f.equal("values", values[:5], [][]byte{nil, []byte("stays"), []byte("new"), nil, []byte("new")})
			f.equal("largest", bytes.Equal(values[5], largest.Value), true)
			clear(values[1])
		})
	}},
	{"a list is in the order of the bytes, between its bounds", func(f *fixture) {
		all := []queue.Metadata{entry("B", "1"), entry("a", "2"), entry("a b", "3"), entry("a/1", "4"), entry("ab", "5"), entry("ä", "6")}
		f.writeMetadata(all[5], all[1], entry("a/0", "x"), entry("a/1", "old"))
		f.reopen()
		f.writeMetadata(all[4], all[3], all[2], all[0], entry("a/0", ""))
		f.checkAcrossRestart(func() {
			f.equal("all", f.listMetadata("", "ö", 100), all)
			f.equal("between", f.listMetadata("a", "ab", 100), all[2:4])
			f.equal("page", f.listMetadata("a b", "ö", 2), all[3:5])
			f.equal("none", f.listMetadata("", "ö", 0), all[:0])
		})
	}},
	{"a refused write changes nothing", func(f *fixture) {
		write := func(epoch queue.Epoch, changes ...queue.Metadata) error {
			return f.features().WriteMetadata(f.Context(), epoch, changes, nil)
		}
		earlier := f.epoch
		f.reopen()
		f.fails("an earlier epoch", write(earlier, entry("a", "1")), queue.ErrFenced)
		f.fails("no key", write(f.epoch, entry("a", "1"), entry("", "1")), protocol.ErrInvalid)
		f.fails("a large value", write(f.epoch, entry("a", strings.Repeat("x", queue.MaxMetadataValueBytes+1))), protocol.ErrInvalid)
		f.equal("metadata", len(f.listMetadata("", "z", 10)), 0)
	}},
	{"a callback is written with the metadata, and takes the next number", func(f *fixture) {
		refs := f.store("job")
		f.apply(queue.Batch{Confirms: refs, Callbacks: true})
		callback := queue.Callback{
			MessageID: "ann|may", StoreSeq: 1, Status: queue.StatusBatchCompleted, Reason: "{}", At: f.clock.Now(),
		}
		err := f.features().WriteMetadata(f.Context(), f.epoch, []queue.Metadata{entry("a", "1")}, []queue.Callback{callback})
		f.equal("error", err, nil)
		callback.Number = 2
		f.checkAcrossRestart(func() {
			f.equal("callbacks", f.callbacks()[1:], []queue.Callback{callback})
			f.equal("metadata", f.listMetadata("", "z", 10), []queue.Metadata{entry("a", "1")})
		})
	}},
}

var metadataSnapshots = []scenario{
	{"a damaged value stays so through an import and an export, until it is written", func(f *fixture) {
		f.features()
		all := []queue.Metadata{{Key: "a", Damaged: true}, entry("b", "intact")}
		f.fails("importing", f.restore(contents{Cursor: 1, Metadata: all}, nil), nil)
		f.reopen()
		values, err := f.features().ReadMetadata(f.Context(), []string{"a", "b", "c"})
		damaged, _ := queue.DamagedKeys(err)
		f.equal("read", []any{values, damaged}, []any{[][]byte{nil, all[1].Value, nil}, []string{"a"}})
		listed, err := f.features().ListMetadata(f.Context(), "", "z", 2)
		damaged, _ = queue.DamagedKeys(err)
		f.equal("listed", []any{listed, damaged}, []any{all, []string{"a"}})
		f.equal("exported", f.export(nil).Metadata, all)
		f.writeMetadata(entry("a", "new"))
		f.equal("after a write", f.listMetadata("", "b", 2), []queue.Metadata{entry("a", "new")})
	}},
	{"an import has all of the exported metadata or none", func(f *fixture) {
		f.store("job")
		all := []queue.Metadata{entry("B", "1"), entry("a", strings.Repeat("\xff", 5000)), entry("a\x00", "3"), entry("ä", "4")}
		f.writeMetadata(all[3], all[1], entry("B", "old"), entry("gone", "x"))
		f.reopen()
		f.writeMetadata(all[2], all[0], entry("gone", ""))
		exported := f.export(func() { f.writeMetadata(entry("later", "x"), entry("a", "")) })
		f.equal("exported", exported.Metadata, all)

		g, stop := f.emptyQueue(), errors.New("stop")
		for name, last := range map[string]queue.Metadata{
			"keys out of order": all[0], "a repeated key": all[1], "no value": entry("b", ""), "no UTF-8": entry("\xff", "1"),
		} {
			invalid := exported
			invalid.Metadata = []queue.Metadata{all[1], last}
			g.fails("importing "+name, g.restore(invalid, nil), protocol.ErrInvalid)
		}
		g.fails("a stopped import", g.restore(exported, func() error { return stop }), stop)
		g.equal("after the failed imports", g.listMetadata("", "ö", 10), all[:0])

		g.fails("importing", g.restore(exported, nil), nil)
		g.load()
		g.equal("format", g.state.Format, f.state.Format)
		g.checkAcrossRestart(func() {
			g.equal("imported", g.listMetadata("", "ö", 10), all)
			g.equal("export", g.export(nil), exported)
		})
	}},
}
