//go:build sources

package sources

import (
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const manifests = `apiVersion: workpulling.dev/v1alpha1
kind: WorkPullingFlow
metadata: {name: orders}
spec: {}
---
apiVersion: workpulling.dev/v1alpha1
kind: WorkerPool
metadata: {name: packers}
spec:
  flows: [orders]
  handler: {command: {argv: [cat]}}
  template: {spec: {containers: [{name: app, image: example.test/app}]}}
---
apiVersion: workpulling.dev/v1alpha1
kind: JobSource
metadata: {name: inbox}
spec:
  flow: orders
  postgreSQL: {table: %q}
  credentialsSecretRef: {name: db, urlKey: uri}
  caSecretRef: {name: db}
---
apiVersion: v1
kind: Secret
metadata: {name: db}
stringData: {uri: %q, ca.crt: %q}
`

func TestRunEmptiesAnOutbox(t *testing.T) {
	queue := startPostgreSQL(t).NewQueue(t, false)
	must(t, queue.Publish(numbered(0, 30, 0)))
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	run := exec.CommandContext(ctx, program(t, "workpulling"),
		"run", "-f", "-", "--data", filepath.Join(t.TempDir(), "d"), "--listen", "none", "--exit-when-empty=1s", "-o", "json")
	run.Stdin = strings.NewReader(fmt.Sprintf(manifests, tableName, queue.Secret["url"], queue.TLS["ca.crt"]))
	run.Stderr = t.Output()
	out, err := run.Output()
	must(t, err)
	lines := strings.Split(strings.TrimSpace(string(out)), "\n")
	var last struct{ Confirmed int }
	must(t, json.Unmarshal([]byte(lines[len(lines)-1]), &last))
	if last.Confirmed != 30 || queue.Count() != 0 {
		t.Errorf("%d of 30 jobs are confirmed, and %d rows are left", last.Confirmed, queue.Count())
	}
}
