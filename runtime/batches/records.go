package batches

import (
	"encoding/binary"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// The keys and values of this file are stored. repair.go replaces a value that has failed its checksum.

// chunkSize is how many members share one value.
const chunkSize = 64

// intentSize is how many jobs share one record of an intent.
const intentSize = 32

// maxFileBytes lets a chunk of the longest members fit into one value.
const maxFileBytes = 200

// maxSize keeps a damaged record from causing endless scans.
const maxSize = 1 << 32

// The records of all batches lie between these keys, the newest first.
const firstBatchKey, lastBatchKey = "b/", "b0"

func batchKey(number int64) string { return fmt.Sprintf("b/%016x", math.MaxInt64-number) }

// numberOf is the inverse of batchKey.
func numberOf(key string) int64 {
	inverted, _ := strconv.ParseInt(strings.TrimPrefix(key, firstBatchKey), 16, 64)
	return math.MaxInt64 - inverted
}

// The keys of names, places and chunks start with these.
const firstNameKey, firstJobKey, firstChunkKey = "n/", "j/", "m/"

// nameKey holds a batch's number. The name comes first, so that one list finds it for every owner.
func nameKey(id string) string {
	owner, name, _ := strings.Cut(id, Separator)
	return firstNameKey + name + Separator + owner
}

// holdKey says that a batch is open until the batch with an id is closed, because replacements that
// named the latter have stayed in it. Without a number it is the start of all such keys.
func holdKey(id, number string) string { return "h/" + id + Separator + number }

// The holds lie between these keys.
const firstHoldKey, lastHoldKey = "h/", "h0"

// linkKey says that the batch with an id has a final step that is to come, or has not ended.
func linkKey(id string) string { return firstLinkKey + id }

// The links lie between these keys.
const firstLinkKey, lastLinkKey = "t/", "t0"

// parentKey says that the job with an id has submitted a batch.
func parentKey(id string, number int64) string {
	return firstParentKey + id + Separator + strconv.FormatInt(number, 10)
}

// splitParentKey is the inverse of parentKey.
func splitParentKey(key string) (id string, number int64) {
	id, digits, _ := strings.CutLast(strings.TrimPrefix(key, firstParentKey), Separator)
	return id, decodeNumber(digits)
}

// The parents lie between these keys.
const firstParentKey, lastParentKey = "p/", "p0"

// stopKey holds the order to cancel the batch with an id.
func stopKey(id string) string { return firstStopKey + id }

// The orders lie between these keys.
const firstStopKey, lastStopKey = "x/", "x0"

// The intents lie between these keys, the oldest first.
const firstIntentKey, lastIntentKey = "i/", "i0"

func intentKey(epoch queue.Epoch, count uint64) string {
	return fmt.Sprintf("i/%016x/%016x", uint64(epoch), count)
}

// jobKey holds the place of the job with an id. It is only a hint: the member there must have the id.
func jobKey(id string) string { return firstJobKey + id }

// place is a position in a batch, from 0.
type place struct{ batch, position int64 }

func (p place) chunkKey() string { return fmt.Sprintf("m/%016x/%08x", p.batch, p.position/chunkSize) }

// chunkPrefix starts the keys of a batch's chunks.
func chunkPrefix(number int64) string { return fmt.Sprintf("m/%016x/", number) }

func (p place) encode() []byte { return fmt.Appendf(nil, "%d/%d", p.batch, p.position) }

func decodePlace(value []byte) place {
	batch, position, _ := strings.Cut(string(value), "/")
	return place{decodeNumber(batch), decodeNumber(position)}
}

func decodeNumber(text string) int64 {
	n, _ := strconv.ParseInt(text, 10, 64)
	return max(n, 0)
}

// Member is a job of a batch. It has no ID if its record is lost.
type Member struct {
	ID       string `json:"id"`
	Sequence int64  `json:"seq"`
	// State is one of the queue's Status constants, or StatusUnknown.
	State string `json:"state"`
	// Digest is the ShortDigest of the job, or 0 if it is unknown.
	Digest uint32 `json:"sum,omitzero"`
	// Corrected is set if the job has replaced the one that was first submitted.
	Corrected bool `json:"corrected,omitzero"`
	// Foreign is set if another account than the batch's owner has replaced the job.
	Foreign bool `json:"foreign,omitzero"`
	// File is the name of the file that the job was made of, or empty.
	File string `json:"file,omitempty"`
}

// FileName returns the form in which a member keeps a file's name: without control characters, and
// only the end of a long one.
func FileName(name string) string {
	name = strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return unicode.ReplacementChar
		}
		return r
	}, name)
	return strings.ToValidUTF8(name[max(len(name)-maxFileBytes, 0):], "")
}

// Ref names the member's job.
func (m *Member) Ref() queue.JobRef { return queue.JobRef{MessageID: m.ID, StoreSeq: m.Sequence} }

// Repeats reports whether a submission with a ShortDigest is the one that the record stands for.
func (m *Member) Repeats(digest uint32) bool {
	return m.Corrected || m.Digest == 0 || m.Digest == digest
}

// ShortDigest is enough to notice that a job was edited, but not to resist a forgery.
func ShortDigest(digest queue.Digest) uint32 { return max(binary.BigEndian.Uint32(digest[:]), 1) }

// chunk has the common start of its members' ids only once.
type chunk struct {
	Prefix  string   `json:"prefix"`
	Members []Member `json:"members"`
}

func encodeChunk(members []Member) []byte {
	if len(members) == 0 {
		return nil
	}
	first := members[0].ID
	c := chunk{Prefix: first[:strings.LastIndexAny(first, "|-")+1], Members: slices.Clone(members)}
	if slices.ContainsFunc(members, func(m Member) bool { return !strings.HasPrefix(m.ID, c.Prefix) }) {
		c.Prefix = ""
	}
	for i := range c.Members {
		c.Members[i].ID = c.Members[i].ID[len(c.Prefix):]
	}
	return encode(&c)
}

// decodeChunk returns size members, of which those that the value lacks are lost.
func decodeChunk(value []byte, size int) []Member {
	var c chunk
	if json.Unmarshal(value, &c) != nil {
		c = chunk{}
	}
	members := make([]Member, size, chunkSize) // so that appending moves no member
	copy(members, c.Members)
	for i := range members {
		m := &members[i]
		m.ID = c.Prefix + m.ID
		if m.Sequence <= 0 || len(m.State) > len(queue.StatusDeadLettered) || m.State == "" || protocol.CheckID("id", m.ID) != nil {
			*m = Member{State: StatusUnknown}
		}
	}
	return members
}

func decodeBatch(value []byte) *Batch {
	b := new(Batch)
	if json.Unmarshal(value, b) != nil || b.Number <= 0 || b.Size < 0 || b.Size > maxSize || b.Priority > protocol.PriorityLow {
		return nil
	}
	return b
}

// decodeSubmission returns a submission without jobs if the value is damaged.
func decodeSubmission(value []byte) Submission {
	var s Submission
	invalid := func(job Job) bool {
		return protocol.CheckID("id", job.MessageID) != nil || job.File != FileName(job.File)
	}
	if json.Unmarshal(value, &s) != nil || s.Name != "" && CheckName(s.Name) != nil || slices.ContainsFunc(s.Jobs, invalid) {
		return Submission{}
	}
	return s
}

// decodeStop returns an order without rights if the value is damaged. That still stops its own batch.
func decodeStop(value []byte) *stop {
	order := new(stop)
	if json.Unmarshal(value, order) != nil {
		return new(stop)
	}
	return order
}

// encode cannot fail, because all times are those of a clock or were decoded.
func encode[T chunk | Batch | Completion | Submission | stop](value *T) []byte {
	encoded, _ := json.Marshal(value, jsontext.AllowInvalidUTF8(true))
	return encoded
}
