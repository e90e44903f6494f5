package batches

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

const (
	storedChunk = `{"prefix":"ann|may-","members":[{"id":"1","seq":4,"state":"stored","sum":7},{"id":"2","seq":9,"state":"dropped","foreign":true}]}`
	storedBatch = `{"number":3,"owner":"ann","name":"may","size":2,"counts":{"stored":1,"confirmed":2,"deadLettered":3,"dropped":4,"cancelled":5,"unknown":6},` +
		`"closed":true,"reclose":true,"createdAt":"2026-01-02T03:04:05Z","updatedAt":"2026-01-02T03:04:05Z","completedAt":"2026-01-02T03:04:05Z","sequence":9,` +
		`"lastEnded":{"MessageID":"a","StoreSeq":1},"lastConfirmed":{"MessageID":"b","StoreSeq":2},` +
		`"earlier":{"start":"2026-01-02T03:04:05Z","ended":1},"recent":{"start":"2026-01-02T03:04:05Z","ended":2}}`
)

func TestStoredRecordsStay(t *testing.T) {
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	members := []Member{{ID: "ann|may-1", Sequence: 4, State: "stored", Digest: 7}, {ID: "ann|may-2", Sequence: 9, State: "dropped", Foreign: true}}
	batch := &Batch{
		Number: 3, Owner: "ann", Name: "may", Size: 2, Counts: Counts{1, 2, 3, 4, 5, 6}, Closed: true, Reclose: true,
		CreatedAt: at, UpdatedAt: at, CompletedAt: at, Sequence: 9, Earlier: period{at, 1}, Recent: period{at, 2},
		LastEnded: queue.JobRef{MessageID: "a", StoreSeq: 1}, LastConfirmed: queue.JobRef{MessageID: "b", StoreSeq: 2},
	}
	p := place{3, 130}
	want := []string{storedChunk, storedBatch, "b/7ffffffffffffffc", "n/may|ann", "j/id", "m/0000000000000003/00000002", "3/130", "h/ann|may|3"}
	got := []string{string(encodeChunk(members)), string(encode(batch)), batchKey(3), nameKey(may), jobKey("id"), p.chunkKey(), string(p.encode()), holdKey(may, "3")}
	diff := cmp.Diff(want, got) + cmp.Diff(members, decodeChunk([]byte(storedChunk), 2)) + cmp.Diff(batch, decodeBatch([]byte(storedBatch)))
	if diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

const storedIntent = `{"owner":"ann","name":"may","replace":true,"jobs":[{"id":"a","sum":7,"file":"a.pdf"}]}`

func TestStoredIntentsStay(t *testing.T) {
	s := Submission{Owner: "ann", Name: "may", Replace: true, Jobs: []Job{{MessageID: "a", Digest: 7, File: "a.pdf"}}}
	diff := cmp.Diff(storedIntent, string(encode(&s))) + cmp.Diff(s, decodeSubmission([]byte(storedIntent))) +
		cmp.Diff("i/0000000000000002/000000000000000a", intentKey(2, 10))
	if diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestTheLargestRecordsFit(t *testing.T) {
	id := strings.Repeat(`"`, protocol.MaxIDBytes)
	members := slices.Repeat([]Member{{ID: id, Sequence: math.MaxInt64, State: queue.StatusDeadLettered, Digest: math.MaxUint32, Foreign: true, File: FileName(id)}}, chunkSize)
	b := Batch{Owner: strings.Repeat(`"`, queue.MaxSubmitterBytes), Name: id[:MaxNameBytes]}
	s := Submission{Owner: b.Owner, Name: b.Name, Jobs: slices.Repeat([]Job{{MessageID: id, Digest: math.MaxUint32, File: FileName(id)}}, intentSize)}
	for _, m := range []queue.Metadata{
		{Key: jobKey(id), Value: encodeChunk(members)}, {Key: nameKey(b.ID()), Value: encode(&b)}, {Key: intentKey(1, 1), Value: encode(&s)},
	} {
		if err := m.Validate(); err != nil {
			t.Error(err)
		}
	}
	if err := protocol.CheckID("the id of a callback", b.ID()); err != nil {
		t.Error(err)
	}
}

func FuzzDecodeRecords(f *testing.F) {
	for _, seed := range []string{storedChunk, storedBatch, storedIntent, "3/130", "-1/-1"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		members := decodeChunk(value, 3)
		if diff := cmp.Diff(members, decodeChunk(encodeChunk(members), 3)); diff != "" {
			t.Errorf("the members change when they are written again:\n%s", diff)
		}
		if b := decodeBatch(value); b != nil && decodeBatch(encode(b)) == nil {
			t.Errorf("%+v cannot be written again", b)
		}
		if s := decodeSubmission(value); len(decodeSubmission(encode(&s)).Jobs) != len(s.Jobs) {
			t.Errorf("%+v cannot be written again", s)
		}
		if name := FileName(string(value)); len(name) > maxFileBytes || FileName(name) != name {
			t.Errorf("the file's name is %q", name)
		}
		if p := decodePlace(value); p.batch < 0 || p.position < 0 {
			t.Errorf("the place is %v", p)
		}
	})
}
