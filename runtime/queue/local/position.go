package local

import (
	"crypto/sha256"
	"encoding/binary"

	"github.com/workpulling/workpulling/runtime/queue"
)

// position counts the groups of the journal as revisions. The caller holds the committer.
func (q *Queue) position() queue.Position {
	q.mu.RLock()
	defer q.mu.RUnlock()
	origin := sha256.Sum256(q.journal.salt[:])
	return queue.Position{Cursor: q.active.state.cursor, Revision: int64(q.journal.number), Origin: binary.BigEndian.Uint32(origin[:])}
}
