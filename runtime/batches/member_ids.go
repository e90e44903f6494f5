package batches

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
)

// The SDKs end a member's id with a hash of its payload and a count of the equal payloads before it, so
// that every run of a parent sends the same ids. Anyone who lists such an id could guess the payload.
// The batch therefore replaces that end by an HMAC.

// hashBytes is how much of a hash an id has, in hexadecimal.
const hashBytes = 12

// HashedEnd returns the length of the end of an id that an SDK has made of the payload. It is 0 for an
// id that the submitter has chosen.
func HashedEnd(id string, payload []byte) int {
	counted := strings.TrimRight(id, "0123456789")
	stem, hasDash := strings.CutSuffix(counted, "-")
	if !hasDash || counted == id {
		return 0
	}
	sum := sha256.Sum256(payload)
	stem, hashed := strings.CutSuffix(stem, hex.EncodeToString(sum[:hashBytes]))
	if !hashed {
		return 0
	}
	return len(id) - len(stem)
}

// keyIDs gives the jobs of an intent the ids that they have in a batch. A batch that release 0.8 began has no
// key, and gets none, because its members would otherwise run again when their parent does.
func (x *transaction) keyIDs(in *Intent, b *Batch) {
	if b.IDKey == "" && b.Size == 0 && !x.awaitsJobs(b) {
		b.IDKey = rand.Text()
	}
	if b.IDKey == "" {
		return
	}
	mac := hmac.New(sha256.New, []byte(b.IDKey))
	jobs := slices.Clone(in.submission.Jobs)
	in.IDs = make(map[string]string, len(jobs))
	for i, job := range jobs {
		if job.HashedEnd == 0 {
			continue
		}
		mac.Reset()
		mac.Write([]byte(job.MessageID))
		stem := job.MessageID[:len(job.MessageID)-job.HashedEnd]
		jobs[i].MessageID = stem + hex.EncodeToString(mac.Sum(nil)[:hashBytes])
		in.IDs[job.MessageID] = jobs[i].MessageID
	}
	in.submission.Jobs = jobs
}
