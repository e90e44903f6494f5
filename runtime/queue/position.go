package queue

// Position says how far a durable queue has come. It falls only if the store loses writes.
type Position struct {
	// Cursor is the last sequence that was issued.
	Cursor int64 `json:"cursor"`
	// Revision rises with the writes that change jobs, results or callbacks.
	Revision int64 `json:"revision"`
	// Origin identifies the data. Revisions of different origins cannot be compared: an import, for
	// example, starts to count again.
	Origin uint32 `json:"origin"`
}

// Behind returns what a queue at p has lost since it was at seen, or nil.
func (p Position) Behind(seen Position) *RegressedError {
	if p.Cursor < seen.Cursor || p.Origin == seen.Origin && p.Revision < seen.Revision {
		return &RegressedError{Cursor: p.Cursor, SeenCursor: seen.Cursor}
	}
	return nil
}

// PositionGuard keeps a queue's position outside the queue. Its methods may be called concurrently.
type PositionGuard interface {
	// Admit receives the position that a Load finds, before the Load writes. An error ends the Load.
	Admit(Position) error
	// Observe receives the position after a write. It must not block.
	Observe(Position)
}
