package connect

import (
	"fmt"
	"strings"
	"testing"

	jsonpatch "github.com/evanphx/json-patch/v5"
	"github.com/onsi/gomega"
	"sigs.k8s.io/yaml"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/podbuilder"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

func workerPool(name, spec, pod string) string {
	return fmt.Sprintf(`{apiVersion: workpulling.dev/v1alpha1, kind: WorkerPool, metadata: {name: %s, namespace: shop},
		spec: {%s, handler: {http: {}}, template: {spec: {%s}}}}`, name, spec, pod)
}

var splitters = Request{Flow: "orders", Namespace: "shop", Kind: poolKind, Name: "splitters", AppNamespace: "shop"}

func TestPoolPlans(t *testing.T) {
	const (
		files = `{apiVersion: workpulling.dev/v1alpha1, kind: WorkPullingFlow, metadata: {name: files, namespace: shop}, spec: {allowedServiceAccounts: [%s]}}`
		named = "serviceAccountName: shared, " + one
	)
	for name, c := range map[string]struct {
		spec, pod, object string
		// warned is the pool that cannot sleep.
		warned, err string
	}{
		"a refused account":  {spec: "flows: [missing, files]", pod: one, object: fmt.Sprintf(files, "default"), err: "its flow files refuses"},
		"an allowed account": {spec: "flows: [files]", pod: one, object: fmt.Sprintf(files, "default, splitters-workpulling-pool")},
		"another flow":       {spec: "flows: [files], scaleToZero: {}", pod: one, object: workerPool("next", "flows: [orders], scaleToZero: {}", one)},
		"its own flow":       {spec: "flows: [orders], autoscaling: {maxReplicas: 3}", pod: one, warned: "splitters"},
		"only from jobs":     {spec: "flows: [orders], scaleToZero: {}, submitsOnlyFromJobs: Enabled", pod: one},
		"a minimum":          {spec: "flows: [orders], autoscaling: {minReplicas: 1, maxReplicas: 3}", pod: one},
		"a fixed size":       {spec: "flows: [orders]", pod: one},
		"a neighbour": {
			spec: "flows: [orders], submitsOnlyFromJobs: Enabled", pod: named,
			object: workerPool("next", "flows: [orders], scaleToZero: {}", named), warned: "next",
		},
		"a shared account": {spec: "flows: [files]", pod: named, object: workerPool("next", "flows: [orders], scaleToZero: {}", named), warned: "next"},
	} {
		t.Run(name, func(t *testing.T) {
			objects := []string{account, workerPool("splitters", c.spec, c.pod)}
			if c.object != "" {
				objects = append(objects, c.object)
			}
			notes, _, err := script(t, splitters, objects...)
			if (err != nil) != (c.err != "") || !strings.Contains(fmt.Sprint(err), c.err) {
				t.Fatalf("error %v, want %q", err, c.err)
			}
			if strings.Contains(notes, "Warning: pool "+c.warned) != (c.warned != "") {
				t.Errorf("want a warning about %q in:\n%s", c.warned, notes)
			}
		})
	}
}

// applyPatch applies the JSON patch of a script to a pool.
func applyPatch(g gomega.Gomega, script, pool string) ([]byte, error) {
	operations, err := yaml.YAMLToJSON([]byte(heredoc.FindAllStringSubmatch(script, -1)[1][1]))
	g.Expect(err).NotTo(gomega.HaveOccurred())
	patch, err := jsonpatch.DecodePatch(operations)
	g.Expect(err).NotTo(gomega.HaveOccurred())
	document, err := yaml.YAMLToJSON([]byte(pool))
	g.Expect(err).NotTo(gomega.HaveOccurred())
	return patch.Apply(document)
}

func TestPatchedPoolHasTheFilesOfTheSDKs(t *testing.T) {
	for _, pod := range []string{
		one,
		`serviceAccountName: "", volumes: [], containers: [{name: app, volumeMounts: []}]`,
		"volumes: [{name: data, emptyDir: {}}], containers: [{name: proxy}, {name: app, volumeMounts: [{name: data, mountPath: /data}]}]",
		"volumes: [{name: submitter-ca, configMap: {name: workpulling-ca}}], " + one, // as after the user's next apply
	} {
		g, before := gomega.NewWithT(t), workerPool("splitters", "flows: [files]", pod)
		_, first, err := script(t, splitters, account, before)
		g.Expect(err).NotTo(gomega.HaveOccurred())
		after, err := applyPatch(g, first, before)
		g.Expect(err).NotTo(gomega.HaveOccurred(), first)

		var pool v1alpha1.WorkerPool
		g.Expect(yaml.UnmarshalStrict(after, &pool)).To(gomega.Succeed())
		worker, err := podbuilder.WorkerPod(&pool, "runtime.invalid/image", "worker")
		g.Expect(err).NotTo(gomega.HaveOccurred())
		g.Expect(worker.Spec.ServiceAccountName).To(gomega.Equal("splitters-workpulling-pool"))
		g.Expect(worker.Spec.Containers).To(gomega.HaveLen(1 + strings.Count(pod, "proxy")))
		app, held := worker.Spec.Containers[len(worker.Spec.Containers)-1], map[string]string{}
		for _, volume := range worker.Spec.Volumes {
			g.Expect(held).NotTo(gomega.HaveKey(volume.Name))
			held[volume.Name] = fmt.Sprint(holdsToken(volume), holdsCA(volume))
		}
		g.Expect(held[mountAt(app, runtimeconfig.TokenDir).Name]).To(gomega.Equal("true false"))
		g.Expect(held[mountAt(app, runtimeconfig.CADir).Name]).To(gomega.Equal("false true"))
		g.Expect(first).To(gomega.ContainSubstring(`"expirationSeconds":86400`))
		g.Expect(mountAt(app, "/data") != nil).To(gomega.Equal(strings.Contains(pod, "/data")))

		granted := strings.Split(heredoc.FindStringSubmatch(first)[1], "\n---\n")
		_, second, err := script(t, splitters, append(granted, account, string(after))...)
		g.Expect(second, err).To(gomega.BeEmpty())
	}
}

func TestPoolPatchFailsAfterAnotherEdit(t *testing.T) {
	g := gomega.NewWithT(t)
	_, text, err := script(t, splitters, account, workerPool("splitters", "flows: [files]", one))
	g.Expect(err).NotTo(gomega.HaveOccurred())
	for _, edited := range []string{
		"serviceAccountName: mine, " + one,
		"volumes: [{name: data}], " + one,
		"containers: [{name: proxy}, {name: app}]",
		"containers: [{name: app, volumeMounts: [{name: data, mountPath: /data}]}]",
	} {
		g.Expect(applyPatch(g, text, workerPool("splitters", "flows: [files]", edited))).Error().To(gomega.MatchError(jsonpatch.ErrTestFailed), edited)
	}
}

func TestAPoolWhoseJobsMaySubmitNeedsARoleOnlyForOtherFlows(t *testing.T) {
	g := gomega.NewWithT(t)
	own := workerPool("splitters", "flows: [files, orders], jobsMaySubmit: Enabled", one)
	notes, text, err := rights{}.script(t, splitters, own)
	g.Expect(text, err).To(gomega.BeEmpty())
	g.Expect(notes).To(gomega.Equal("Nothing is missing: spec.jobsMaySubmit lets the pool splitters submit to its flow orders."))

	separate := splitters
	separate.Separate = true
	g.Expect(script(t, separate, own)).Error().To(gomega.MatchError(gomega.ContainSubstring("remove that field")))

	_, text, err = script(t, splitters, account, workerPool("splitters", "flows: [files], jobsMaySubmit: Enabled", "containers: [{name: a}, {name: b}]"))
	g.Expect(text, err).To(gomega.And(gomega.ContainSubstring("kind: Role\n"), gomega.ContainSubstring("/serviceAccountName")))
	g.Expect(text).NotTo(gomega.ContainSubstring("volume"))

	front := splitters
	front.AppNamespace = "front"
	namesake := workerPool("splitters", "flows: [orders], jobsMaySubmit: Enabled", two)
	_, text, err = script(t, front, strings.Replace(namesake, "namespace: shop", "namespace: front", 1))
	g.Expect(text, err).To(gomega.ContainSubstring("kind: Role\n"), "the pool's own flow is in another namespace")

	notes, _, err = script(t, splitters, account, workerPool("splitters", "flows: [orders]", one))
	g.Expect(notes, err).To(gomega.ContainSubstring("`jobsMaySubmit: Enabled`"))
}
