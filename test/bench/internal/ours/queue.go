package ours

import (
	"time"

	"github.com/workpulling/workpulling/test/bench/internal/postgresserver"
)

// Backend is a kind of WorkQueue.
type Backend string

const (
	Memory     Backend = "memory"
	Local      Backend = "local"
	PostgreSQL Backend = "postgres"
	// Standby is PostgreSQL as it runs where a flow must fail over.
	Standby Backend = "postgres-standby"
)

// deduplication is the default of a flow.
const deduplication = 600 * time.Second

const flowUID = "bench"

func (b Backend) needsDatabase() bool { return b == PostgreSQL || b == Standby }

func (b Backend) settings() string {
	switch b {
	case Local:
		return "Local queue, synced before a job counts as stored"
	case PostgreSQL:
		return "PostgreSQL queue, committed before a job counts as stored"
	case Standby:
		return PostgreSQL.settings() + "; " + postgresserver.StandbySettings()
	default:
		return "Memory queue"
	}
}
