package postgrestest_test

import (
	"testing"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/queue/postgres/postgrestest"
)

func TestPromoteWithAVacuumLeftToReplay(t *testing.T) {
	testkit.Long(t)
	exec := func(s *postgrestest.Server, statements ...string) {
		t.Helper()
		for _, sql := range statements {
			if err := s.Exec(t.Context(), "postgres", sql); err != nil {
				t.Fatalf("%s: %v", sql, err)
			}
		}
	}
	primary := postgrestest.Start(t, "max_standby_streaming_delay=0", "max_standby_archive_delay=0")
	exec(primary, "CREATE TABLE numbers AS SELECT generate_series(1, 100) AS n")
	standby := primary.Standby(t)
	exec(standby, "SELECT pg_wal_replay_pause()")
	exec(primary, "DELETE FROM numbers", "VACUUM numbers", "CREATE TABLE last ()")
	testkit.Eventually(t, "the standby has received the log", func() bool {
		return primary.Exec(t.Context(), "postgres", `DO $$ BEGIN
			ASSERT EXISTS (SELECT FROM pg_stat_replication WHERE flush_lsn = pg_current_wal_lsn()); END $$`) == nil
	})

	standby.Promote(t)
	exec(standby, "INSERT INTO last DEFAULT VALUES")
}
