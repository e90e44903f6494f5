//go:build sdk

package sdk

import (
	"os"
	"testing"

	. "github.com/onsi/gomega"

	"github.com/workpulling/workpulling/internal/source/outbox"
	"github.com/workpulling/workpulling/internal/testkit/testpostgres"
)

// The assertions are in testdata/adapters/adapters.test.js, whose libraries take about 400 MB.
func TestAdaptersOfTheTypeScriptGuide(t *testing.T) {
	if !*slow {
		t.Skip("run make test-sdk FOCUS=Adapters ARGS=-slow")
	}
	t.Parallel()
	r := &reader{WithT: NewWithT(t), t: t, dir: t.TempDir()}
	server := testpostgres.Start(t)
	database := server.Database(t)
	setup := "SET ROLE " + testpostgres.User + ";" + outbox.SQL("", "") + "INSERT INTO workpulling_outbox.flows VALUES ('shop')"
	r.Expect(server.Exec(t.Context(), database, setup)).To(Succeed())
	r.Expect(os.CopyFS(r.dir, os.DirFS("testdata/adapters"))).To(Succeed())

	r.environment = append(os.Environ(), "DATABASE_URL="+server.URL(database), "REPOSITORY="+absolute(t, "../.."),
		// Prisma would report its use, and download an engine that only migrations need.
		"CHECKPOINT_DISABLE=1", "PRISMA_SCHEMA_ENGINE_BINARY="+os.DevNull)
	r.enter("npm install --ignore-scripts --no-audit --no-fund")
	r.enter("npx prisma generate")
	r.enter("node --test --test-force-exit adapters.test.js")
}
