package local

import (
	"bytes"
	"encoding/hex"
	"reflect"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

var allFields = cmp.Exporter(func(reflect.Type) bool { return true })

// golden returns the bytes that want spells.
func golden(t *testing.T, name string, got []byte, want string) []byte {
	t.Helper()
	if hex.EncodeToString(got) != want {
		t.Errorf("%s is stored as %x, want %s", name, got, want)
	}
	stored, _ := hex.DecodeString(want)
	return stored
}

// Volumes in the field hold these bytes. A difference is a new format, not a reason to edit them.
func TestStoredBytesStay(t *testing.T) {
	at, ref := time.Unix(1_700_000_000, 5).UTC(), queue.JobRef{MessageID: "id", StoreSeq: 300}
	job := protocol.Job{MessageID: "id", Headers: map[string]string{"z": "", "a": "1", "é": "2"}, Payload: []byte("body")}
	entry := ledger.Entry{
		JobRef: ref, Digest: queue.Digest{1, 2}, Status: ledger.Stored, Accepted: true,
		Attempts: 130, Uncounted: 1, PayloadBytes: 4, Reason: "why", StoredAt: at,
	}
	group := &changes{
		state:   state{epoch: 7, cursor: 300, stored: 2, dead: 1, owner: "owner"},
		rows:    []row{{Entry: entry, job: encodeJob(job)}},
		audit:   []queue.AuditLine{{Number: 9, At: at, Action: queue.AuditDrop, JobRef: ref, Text: "text"}},
		workers: []protocol.Incarnation{{PodUID: "pod", BootNonce: "boot"}},
		secret:  &queue.Secret{3, 4},
		cost:    4096,
	}

	stored := golden(t, "the job", encodeParts(seqKey(ref.StoreSeq), encodeJob(job))[0],
		"010269640301610131017a0002c3a90132626f6479462152b6")
	fields, err := decodeParts(seqKey(ref.StoreSeq), func([]byte) []byte { return stored })
	if got, _ := decodeJob(fields); err != nil || !cmp.Equal(job, got) {
		t.Errorf("the job is read as %+v, error %v", got, err)
	}

	stored = golden(t, "the entry", encodeEntry(entry),
		"010117979cfe362a000580000000000000008201010401020000000000000000000000000000000000000000"+
			"0000000000000000000002696403776879b690abe0")
	if got, err := decodeEntry(seqKey(ref.StoreSeq), stored); err != nil || !cmp.Equal(entry, got) {
		t.Errorf("the entry is read as %+v, error %v", got, err)
	}

	stored = golden(t, "the journal's group", appendChanges(nil, group),
		"0000000000000007000000000000012c00000000000000020000000000000001056f776e657280200102ac02"+
			"010117979cfe362a000580000000000000008201010401020000000000000000000000000000000000000000"+
			"0000000000000000000002696403776879140269640301610131017a0002c3a90132626f6479010917979cfe"+
			"362a0005000000000000012c0464726f70026964047465787420030400000000000000000000000000000000"+
			"00000000000000000000000000000203706f6404626f6f74")
	got, err := decodeChanges(stored)
	if diff := cmp.Diff(group, got, allFields); err != nil || diff != "" {
		t.Errorf("the journal's group is read with error %v and difference %s", err, diff)
	}
}

func groupWithJobFeatures() *changes {
	at, ref := time.Unix(1_700_000_000, 5).UTC(), queue.JobRef{MessageID: "id", StoreSeq: 300}
	details := &ledger.Details{
		Schedule: protocol.Schedule{NotBefore: at, Expires: at.Add(1), Priority: protocol.PriorityLow, Key: "key"}, Submitter: "ann", CancelRequested: true,
	}
	output := protocol.Output{ContentType: "a/b", Body: []byte("out"), Size: 3}
	attempt := queue.Attempt{Number: 2, StartedAt: at, Duration: 7, Worker: "pod", Outcome: protocol.Nacked, Reason: "why", Output: output}
	group := &changes{state: state{epoch: 7, cursor: 302, stored: 3}}
	for i, d := range []*ledger.Details{details, details, nil} {
		group.rows = append(group.rows, row{
			MessageID: "id", StoreSeq: 300 + int64(i), Status: ledger.Stored, Attempts: 2, PayloadBytes: 4, Details: d,
		})
	}
	group.state.callbacks = series{floor: 4, last: 6, count: 1}
	group.attachments = append(
		group.state.newResult(queue.StoredResult{JobRef: ref, Output: output, Submitter: "ann", StoredAt: at}),
		attachment{kindHistory.key(300), ledger.AppendAttempt(nil, &attempt)},
		attachment{kindCheckpoint.key(300), []byte("half")},
		attachment{kindCallback.key(6), ledger.AppendCallback(nil, &queue.Callback{Number: 6, JobRef: ref, Status: "confirmed", Key: "key", At: at})},
		attachment{kindCallback.key(4), nil})
	return group
}

// These bytes came with format 4, and must stay too.
func TestStoredBytesOfJobFeaturesStay(t *testing.T) {
	group := groupWithJobFeatures()
	entry := group.rows[0].Entry

	stored := golden(t, "the entry", encodeEntry(entry),
		"010280000000000000008000000000000000020004000000000000000000000000000000000000000000000000000000"+
			"00000000000269640019036b657903616e6e1e17979cfe362a000517979cfe362a00069e335dd2")
	if got, err := decodeEntry(seqKey(entry.StoreSeq), stored); err != nil || !cmp.Equal(entry, got) {
		t.Errorf("the entry is read as %+v, error %v", got, err)
	}

	stored = golden(t, "the state", encodeState(keyState, group.state),
		"0000000000000007000000000000012e000000000000000300000000000000000000010183040406012ead2a56")
	if got, err := decodeState(keyState, stored); err != nil || got != group.state {
		t.Errorf("the state is read as %+v, error %v", got, err)
	}

	number, i := blockOf(entry.StoreSeq)
	prefix, slots := kindDetails.key(number).prefix(), make([]detailsSlot, blockJobs)
	entry.Details = &ledger.Details{Submitter: "ann", Schedule: protocol.Schedule{NotBefore: entry.Details.Schedule.NotBefore}}
	slots[i], slots[i+2] = slotOf(&entry), slotOf(&entry)
	golden(t, "the attachment's key", partKey(prefix, 0), "0100000000000000050000")
	stored = golden(t, "the attachment", encodeParts(prefix, encodeSlots(slots))[0], "012c02000e0003616e6e0817979cfe362a0005ae19bf1791")
	if got, err := decodeParts(prefix, func([]byte) []byte { return stored }); err != nil || !cmp.Equal(slots, decodeSlots(got), allFields) {
		t.Errorf("the attachment is read as %x, error %v", got, err)
	}
	if want := [kinds]string{"", "details", "history", "checkpoints", "results", "result-bodies", "callbacks", "result-ids", "metadata"}; attachmentBuckets != want {
		t.Errorf("the buckets are %q, want %q", attachmentBuckets, want)
	}

	stored = golden(t, "the group", appendChanges(nil, group),
		"0000000000000007000000000000012e0000000000000003000000000000000000000400ac0201008000000000000000"+
			"800000000000000002000400000000000000000000000000000000000000000000000000000000000000000269640000"+
			"ad0201008000000000000000800000000000000002000400000000000000000000000000000000000000000000000000"+
			"000000000000000269640000ae0201008000000000000000800000000000000002000400000000000000000000000000"+
			"000000000000000000000000000000000000000269640003ffffffffffffffff7f000080000000000000008000000000"+
			"0000000000000000000000000000000000000000000000000000000000000000000000000000010000d6010001018304"+
			"0406010119036b657903616e6e1e17979cfe362a000517979cfe362a00060200090400000000000000011903026964ac"+
			"0217979cfe362a000503616e6e0003612f6203000b070000000000000000696408000000000000000109050000000000"+
			"000001036f75740902000000000000012c1c0217979cfe362a0005070203706f640377687903612f6203036f75740903"+
			"000000000000012c0468616c66090600000000000000061e06026964ac0217979cfe362a000509636f6e6669726d6564"+
			"0000036b65790906000000000000000400000000")
	got, err := decodeChanges(stored)
	if diff := cmp.Diff(group, got, allFields); err != nil || diff != "" {
		t.Errorf("the group is read with error %v and difference %s", err, diff)
	}
}

func groupWithMetadata() *changes {
	return &changes{
		state:       state{epoch: 7, cursor: 302},
		rows:        []row{{MessageID: "id", StoreSeq: 300, deleted: true}},
		attachments: []attachment{{kindHistory.key(300), nil}},
		metadata:    []attachment{{metadataKey("set"), []byte("value")}, {metadataKey("gone"), nil}},
	}
}

// Earlier releases skip these bytes, which came without a format.
func TestStoredBytesOfMetadataStay(t *testing.T) {
	golden(t, "the key", partKey(metadataKey("set").prefix(), 0), "0800000000000000007365740000")
	stored := golden(t, "the group", appendChanges(nil, groupWithMetadata()),
		"0000000000000007000000000000012e0000000000000000000000000000000000000301ac0200008000000000000000"+
			"800000000000000000000000000000000000000000000000000000000000000000000000000000000000000269640003"+
			"feffffffffffffff7f000080000000000000008000000000000000000000000000000000000000000000000000000000"+
			"000000000000000000000000000001000010037365740576616c756504676f6e650003ffffffffffffffff7f00008000"+
			"000000000000800000000000000000000000000000000000000000000000000000000000000000000000000000000000"+
			"00010000140000000000000000000902000000000000012c00000000")
	got, err := decodeChanges(stored)
	if diff := cmp.Diff(groupWithMetadata(), got, allFields); err != nil || diff != "" {
		t.Errorf("the group is read with error %v and difference %s", err, diff)
	}
}

func groupWithOutcome() *changes {
	outcome := &ledger.Outcome{Result: queue.StoredResult{StoredAt: time.Unix(1_700_000_000, 5).UTC()}, BodyBytes: 2000, BodyNumber: 9}
	return &changes{rows: []row{{MessageID: "id", StoreSeq: 300, Status: ledger.Confirmed, Details: &ledger.Details{Type: "t"}, Outcome: outcome}}}
}

// These bytes came with format 6.
func TestStoredBytesOfOutcomesStay(t *testing.T) {
	entry := groupWithOutcome().rows[0].Entry
	stored := golden(t, "the entry", encodeEntry(entry),
		"030680000000000000008000000000000000000000000000000000000000000000000000000000000000000000000000"+
			"000000000002696400210200800000000000000000000000000000d00f0917979cfe362a0005000000000005000080017402215e90")
	if got, err := decodeEntry(seqKey(entry.StoreSeq), stored); err != nil || !cmp.Equal(entry, got) {
		t.Errorf("the entry is read as %+v, error %v", got, err)
	}
	golden(t, "the key of a time", timeKey{5, 256}.bytes(), "80000000000000050000000000000100")
	if want := [timeIndexes]string{"aging", "result-times"}; timeIndexBuckets != want {
		t.Errorf("the buckets are %q, want %q", timeIndexBuckets, want)
	}
}

func FuzzDecodeChanges(f *testing.F) {
	f.Add(appendChanges(nil, groupWithOutcome()))
	f.Add(appendChanges(nil, groupWithJobFeatures()))
	f.Add(appendChanges(nil, groupWithMetadata()))
	f.Add(encodeSlots([]detailsSlot{{details: &ledger.Details{Submitter: "ann"}}}))
	f.Fuzz(func(t *testing.T, fields []byte) {
		if once := encodeSlots(decodeSlots(fields)); !bytes.Equal(once, encodeSlots(decodeSlots(once))) {
			t.Errorf("the details %x do not survive another round", once)
		}
		first, err := decodeChanges(fields)
		if err != nil {
			return
		}
		again, err := decodeChanges(appendChanges(nil, first))
		if diff := cmp.Diff(first, again, allFields, cmpopts.EquateEmpty()); err != nil || diff != "" {
			t.Errorf("error %v (-first +again):\n%s", err, diff)
		}
	})
}
