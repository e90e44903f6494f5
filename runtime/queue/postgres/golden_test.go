package postgres

import (
	"encoding/hex"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// Databases in the field hold these values. A difference is a new format, not a reason to edit them.
func TestStoredBytesStay(t *testing.T) {
	const (
		headers       = "01610131017a0002c3a90132"
		jobChecksum   = int64(3906392685)
		entryChecksum = int64(3156401700)
	)
	ref := queue.JobRef{MessageID: "id", StoreSeq: 300}
	job := protocol.Job{MessageID: "id", Headers: map[string]string{"z": "", "a": "1", "é": "2"}, Payload: []byte("body")}
	entry := ledger.Entry{
		JobRef: ref, Digest: queue.Digest{1, 2}, Status: ledger.Stored, Accepted: true,
		Attempts: 130, Uncounted: 1, PayloadBytes: 4, Reason: "why", StoredAt: time.Unix(1_700_000_000, 5),
	}
	if b := bodyOf(job); hex.EncodeToString(b.headers) != headers || b.checksum(ref) != jobChecksum {
		t.Errorf("the job is stored with headers %x and checksum %d", b.headers, b.checksum(ref))
	}
	if got := checksum(entry); got != entryChecksum {
		t.Errorf("the entry is stored with checksum %d", got)
	}
	stored, _ := hex.DecodeString(headers)
	got, err := scanJob(fuzzedRow{values: []any{ref.StoreSeq, []byte(ref.MessageID), stored, job.Payload, jobChecksum, nil}})
	if err != nil || !cmp.Equal(job, got.job) {
		t.Errorf("the job is read as %+v, error %v", got.job, err)
	}
}
