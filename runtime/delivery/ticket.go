package delivery

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"hash"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// tickets makes and checks the proofs that workers claim jobs with, under the key that the queue keeps. One keyed hash is reused
// for all, because every delivery needs a ticket.
type tickets struct {
	mac     hash.Hash // nil without a key: there are no tickets then, and no claim counts
	message []byte
	sum     [sha256.Size]byte
}

// What a MAC under the queue's secret says. The first byte of every message tells them apart.
const (
	macTicket byte = iota + 1
	macQueue
	macWatermark
	macRedrivenTicket
)

// life tells apart the tries that a redrive separates, whose attempts have the same numbers. It is
// the job's queue.Row.Deaths, modulo 256.
type life uint8

func (t *tickets) rekey(secret queue.Secret) {
	t.mac = nil
	if secret != (queue.Secret{}) {
		t.mac = hmac.New(sha256.New, secret[:])
	}
}

// of is the ticket of one attempt of one job at one pod. It names the pod and not its process: a sidecar that was restarted must
// still be able to claim what its pod holds.
//
// The ticket of a redriven job ends with its life, because a claim must be provable for a job that the Controller does not hold.
// Any other ticket is that of release 0.8.
func (t *tickets) of(podUID string, storeSeq int64, in life, attempt int, messageID string) (ticket protocol.Ticket) {
	if t.mac == nil {
		return ticket
	}
	m := t.message[:0]
	if in == 0 {
		m = append(m, macTicket)
	} else {
		m = append(m, macRedrivenTicket, byte(in))
	}
	m = binary.BigEndian.AppendUint64(m, uint64(storeSeq))
	m = binary.BigEndian.AppendUint64(m, uint64(attempt))
	m = binary.BigEndian.AppendUint64(m, uint64(len(podUID))) // where it ends, the MessageID begins
	m = append(m, podUID...)
	m = append(m, messageID...)
	t.message = m
	copy(ticket[:], t.sign(m))
	if in != 0 {
		ticket[len(ticket)-1] = byte(in)
	}
	return ticket
}

func (t *tickets) sign(message []byte) []byte {
	t.mac.Reset()
	t.mac.Write(message)
	return t.mac.Sum(t.sum[:0])
}

// prove reports whether a claim's ticket was made for this very pod, job and attempt, and in which life of the job.
func (t *tickets) prove(podUID string, claim protocol.Claim) (life, bool) {
	for _, in := range []life{0, life(claim.Ticket[len(claim.Ticket)-1])} {
		want := t.of(podUID, claim.StoreSeq, in, claim.Attempt, claim.MessageID)
		if t.mac != nil && hmac.Equal(want[:], claim.Ticket[:]) {
			return in, true
		}
	}
	return 0, false
}

// lives has the life of each unfinished job that was redriven, by its sequence. Few jobs were, so the backlog has no field for it.
type lives map[int64]life

func (l lives) note(row queue.Row) {
	if row.Deaths > 0 {
		l[row.StoreSeq] = life(row.Deaths)
	}
}

// ofTry returns the life for the ticket of a job's current try. An adopted try from before a redrive stays in an earlier one.
func (l lives) ofTry(j *job) life { return l[j.Seq] - life(oneIf(j.earlierTry)) }

// queue is a name of the data that gives nothing of the secret away; empty without one.
func (t *tickets) queue() string {
	if t.mac == nil {
		return ""
	}
	return hex.EncodeToString(t.sign([]byte{macQueue})[:16])
}
