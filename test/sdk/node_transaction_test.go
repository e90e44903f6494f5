//go:build sdk

package sdk

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	. "github.com/onsi/gomega"

	"github.com/workpulling/workpulling/internal/source/outbox"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/internal/testkit/testpostgres"
)

const nodeOutboxManifests = `---
apiVersion: v1
kind: Secret
metadata: {name: database}
stringData: {url: %q}
---
apiVersion: workpulling.dev/v1alpha1
kind: JobSource
metadata: {name: shop}
spec: {flow: shop, postgreSQL: {}, credentialsSecretRef: {name: database}}
`

// The assertions are in sdk/scenarios/transaction.ts, which commits before the flow has started.
func TestNodePostgresTransactions(t *testing.T) {
	g := NewWithT(t)
	program := beds(t)["typescript"].command("transaction")
	server := testpostgres.Start(t)
	database := server.Database(t)
	g.Expect(server.Exec(t.Context(), database, "SET ROLE "+testpostgres.User+";"+outbox.SQL("", ""))).To(Succeed())

	worker, err := json.Marshal(append(program, "serve"))
	g.Expect(err).NotTo(HaveOccurred())
	manifests := fmt.Appendf(nil, languageManifests, "shop", "{http: {port: 8080}}", worker)
	manifests = fmt.Appendf(manifests, nodeOutboxManifests, server.URL(database))
	b := &bed{t: t, dir: t.TempDir()}
	g.Expect(os.WriteFile(filepath.Join(b.dir, "flow.yaml"), manifests, 0o600)).To(Succeed())

	cmd := exec.Command(program[0], append(program[1:], "submit", server.URL(database))...)
	cmd.Dir = b.dir
	submitter := testkit.Spawn(t, cmd)
	g.Eventually(submitter.Output, testkit.Timeout).Should(ContainSubstring("committed\n"))
	b.start()
	g.Expect(submitter.AwaitExit(testkit.Timeout)).To(Succeed())
	g.Expect(submitter.Wait()).To(Succeed())
}
