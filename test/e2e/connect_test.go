//go:build e2e

package e2e

import (
	"context"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

// idleApps start no pod. They share a name, and must not share an account.
const idleApps = `
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: idle}
spec:
  replicas: 0
  serviceName: idle
  selector: {matchLabels: {app: idle}}
  template:
    metadata: {labels: {app: idle}}
    spec: {containers: [{name: app, image: idle.invalid/app}]}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: idle}
spec:
  suspend: true
  schedule: "@daily"
  jobTemplate: {spec: {template: {spec: {restartPolicy: Never, containers: [{name: app, image: idle.invalid/app}]}}}}
---
apiVersion: workpulling.dev/v1alpha1
kind: WorkerPool
metadata: {name: idle}
spec:
  flows: [other]
  replicas: 0
  handler: {http: {}}
  template: {spec: {containers: [{name: app, image: idle.invalid/app}]}}
`

var _ = Describe("The command connect", Label("connect"), func() {
	It("prints commands that connect a StatefulSet, a CronJob and a pool for an admin, and can be repeated", func(ctx context.Context) {
		const name = "idle"
		b := newBed(ctx)
		Expect(kubectl.ApplyFile(ctx, root, images, b.namespace, "config/samples/flow.yaml")).To(Succeed())
		bash(ctx, `${KUBECTL:-kubectl} apply -n "$1" -f - <<<"$2"`, b.namespace, idleApps)
		Eventually(b.get).WithContext(ctx).WithArguments("get", "serviceaccount", "default", "-o", "name").ShouldNot(BeEmpty())
		Expect(b.get(ctx, "create", "rolebinding", "ada", "--clusterrole=admin", "--user=ada")).Error().NotTo(HaveOccurred())
		connect := func(flag, check string) {
			GinkgoHelper()
			bash(ctx, `kubectl() { command ${KUBECTL:-kubectl} "$@"; }
				script=$(go run ./cmd/workpulling connect documents -n "$1" "$2" --as=ada); `+check, b.namespace, "--"+flag+"="+name)
		}

		for _, app := range []struct{ flag, kind, pod string }{
			{"statefulset", "statefulset", ".spec.template.spec"},
			{"cronjob", "cronjob", ".spec.jobTemplate.spec.template.spec"},
			{"pool", "workerpool", ".spec.template.spec"},
		} {
			By("connecting a " + app.kind)
			field := func(path string) (string, error) {
				return b.get(ctx, "get", app.kind, name, "-o", "jsonpath={"+path+"}")
			}
			account := name + "-workpulling-" + app.flag
			connect(app.flag, `eval "$script"`)
			Expect(field(app.pod + ".serviceAccountName")).To(Equal(account))
			Expect(field(app.pod + ".containers[*].image")).To(Equal("idle.invalid/app"))
			Expect(field(app.pod + ".containers[0].volumeMounts[*].mountPath")).To(
				And(ContainSubstring("/var/run/secrets/workpulling.dev"), ContainSubstring("/etc/workpulling/ca")))
			Expect(field(app.pod + ".volumes[*].projected.sources[0].serviceAccountToken.audience")).To(Equal("workpulling.dev"))
			Expect(field(app.pod + ".volumes[*].configMap.name")).To(Equal("workpulling-ca"))
			Eventually(b.get).WithContext(ctx).WithArguments("auth", "can-i", "create", "workpullingflows.workpulling.dev/documents", "--subresource=jobs",
				"--as=system:serviceaccount:"+b.namespace+":"+account).Should(HavePrefix("yes"))

			connect(app.flag, `test -z "$script"`)
		}
	}, SpecTimeout(10*time.Minute))
})
