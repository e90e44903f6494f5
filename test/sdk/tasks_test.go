//go:build sdk

package sdk

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	. "github.com/onsi/gomega"

	"github.com/workpulling/workpulling/test/internal/sdksuite"
)

// taskManifests are apart from those of the other scenarios, which also run in a cluster without the verb browse.
const taskManifests = `
apiVersion: workpulling.dev/v1alpha1
kind: WorkPullingFlow
metadata: {name: tasks}
spec:
  results: {}
  backlog: {maxJobs: 600}
  keys: {defaultKey: Type}
  redelivery: {maxAttempts: 3, backoff: {initialMilliseconds: 10}}
---
apiVersion: workpulling.dev/v1alpha1
kind: WorkerPool
metadata: {name: tasks}
spec:
  flows: [tasks]
  replicas: 1
  handler: {hangPolicy: Wait, http: {port: 8080, timeoutSeconds: 600}}
  template:
    spec:
      containers:
        - {name: app, image: sdk.invalid/none, command: %s}
`

const limitManifests = `
apiVersion: workpulling.dev/v1alpha1
kind: WorkPullingFlow
metadata: {name: limits}
spec:
  results: {}
  redelivery: {pausePolicy: Never}
---
apiVersion: workpulling.dev/v1alpha1
kind: WorkerPool
metadata: {name: limits}
spec:
  flows: [limits]
  replicas: 1
  concurrency: 8
  handler: {hangPolicy: Wait, http: {port: 8080, timeoutSeconds: 600}}
  template:
    spec:
      containers:
        - {name: app, image: sdk.invalid/none, command: %s}
`

// startPool runs manifests that lack only the worker's command.
func (b *bed) startPool(t *testing.T, manifests, pool string) sdksuite.Session {
	t.Helper()
	g := NewWithT(t)
	b.t = t
	b.dir = t.TempDir()
	command, err := json.Marshal(append(b.command("worker"), pool, b.style))
	g.Expect(err).NotTo(HaveOccurred())
	g.Expect(os.WriteFile(filepath.Join(b.dir, "flow.yaml"), fmt.Appendf(nil, manifests, command), 0o600)).To(Succeed())
	b.start()
	return sdksuite.Session{Gomega: g, Bed: b, Driver: b.StartDriver()}
}

func TestTaskLimits(t *testing.T) {
	for name, b := range beds(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			session := b.startPool(t, limitManifests, "limits")
			for _, scenario := range sdksuite.LimitScenarios {
				t.Run(scenario.Name, func(t *testing.T) {
					session.Gomega = NewWithT(t)
					scenario.Run(session)
				})
			}
		})
	}
}

func TestTasks(t *testing.T) {
	for name, b := range beds(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			session := b.startPool(t, taskManifests, "tasks")
			session.Tasks()
			session.FanOut()
			session.HeldSteps()
			session.CancelledParent()
			session.FanOutInPages()
			session.FanOutAtAFullBacklog()
		})
	}
}
