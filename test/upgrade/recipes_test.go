//go:build e2e

package upgrade

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"

	"github.com/workpulling/workpulling/internal/base/shell"
	"github.com/workpulling/workpulling/test/internal/recipes"
)

// prepareRecipes makes the changes that the release's page asks for in a cluster, and adds testdata/audit.py.
// The tests' Python has httpx instead of httpx2, the image's /app is read-only, and ten workers would starve a small machine.
const prepareRecipes = `cp "$ROOT/test/upgrade/testdata/audit.py" .; touch hold
	sed -i 's|^app = App("shop"|import audit\n&, around=audit.record|; s|f"index-|f"/tmp/index-|' app.py
	sed -i 's/httpx2/httpx/' geocoder.py
	sed -i 's/maxReplicas: 10/maxReplicas: 1/' flow.yaml
	env='envFrom: [{secretRef: {name: shop-env}}]'
	sed -i "s|^\( *\)command: .*|&\n\1$env|; s|geocoder.py]|&, $env|; s|verbs: \[create, get|&, read-result|" flow.yaml`

const deployRecipes = `psql "$DATABASE_URL" -c "CREATE TABLE runs (task text, id text)"
	kubectl create secret generic shop-env --from-literal=DATABASE_URL="$DATABASE_URL" --from-literal=GEOCODER_URL="$GEOCODER_URL"
	kubectl apply -f ../secret.yaml -f flow.yaml -f outbox.yaml
	kubectl wait workpullingflow,workerpool,jobsource --all --for=condition=Ready --timeout=5m
	kubectl create deployment web --replicas=0 --image="$IMAGE" -- python3 -m uvicorn web:site
	kubectl set env deployment/web --from=secret/shop-env
	workpulling connect shop --deployment web | sh
	workpulling connect geocoder --deployment web | sh
	kubectl scale deployment/web --replicas=1`

// successfulRuns has a line for each task, with the numbers of its runs and of its jobs.
const successfulRuns = "SELECT concat_ws(' ', task, count(*), count(DISTINCT id)) FROM runs WHERE task <> 'clean_up' GROUP BY task ORDER BY task"

var _ = It("The waiting jobs of the release's recipes run once after the changelog's steps", Label("recipes"), func(ctx context.Context) {
	const releasedImage, currentImage = "recipes.invalid/shop:released", "recipes.invalid/shop:current"
	const backlog = 20
	url, host := installForShop(ctx)
	geocoder := recipes.StartGeocoder(GinkgoTB(), host)
	s := newShop(ctx, released, url)
	s.Environment = append(s.Environment, "GEOCODER_URL="+geocoder.URL, "IMAGE="+releasedImage)

	By("deploying the five recipes")
	page := recipes.Read(Default, released.root)
	page.AddTo(s.Dir)
	s.shell(ctx, prepareRecipes)
	s.loadImage(ctx, releasedImage)
	for _, command := range []string{"CREATE TABLE articles", "CREATE TABLE orders", "outbox shop --sql", "> outbox.yaml", "> ../secret.yaml"} {
		s.shell(ctx, page.Command(command))
	}
	s.shell(ctx, deployRecipes)
	s.awaitWeb(ctx)

	By("leaving jobs of each recipe waiting")
	s.inWeb(ctx, `start(7); average.options(id="cart-1").submit([]); list(locate.map(["Lima", "Oslo", "Pune"]))`)
	Eventually(ctx, s.Query).WithArguments("SELECT count(*) >= 10 FROM runs WHERE task = 'thumbnail'").Should(Equal("t"))
	Eventually(ctx, s.Jobs).WithArguments("shop", "average", "retrying").Should(HaveLen(1))
	s.shell(ctx, `for flow in shop geocoder; do workpulling suspend $flow --accept-jobs; done
		kubectl wait workpullingflow --all --for jsonpath='{.status.conditions[?(@.type=="Ready")].reason}'=Suspended --timeout 5m`)
	s.inWeb(ctx, fmt.Sprintf(`reindex.options(unique=True, delay=3600).submit(7)
for n in range(%d): locate.submit(f"Street {n}"); place_order(n, 100)`, backlog))
	Expect(s.Query(ctx, "SELECT count(*) > 0 FROM workpulling_outbox")).To(Equal("t"))
	Expect(s.Jobs(ctx, "shop", "thumbnail", "unfinished")).NotTo(BeEmpty())

	By("taking the changelog's steps")
	forBothFlows := func(command string) {
		GinkgoHelper()
		s.shell(ctx, upgradeCommand(command))
		s.shell(ctx, strings.ReplaceAll(upgradeCommand(command), "shop", "geocoder"))
	}
	forBothFlows("workpulling queue export")
	upgradeWithMake(ctx)
	fresh := newShop(ctx, current, url)
	s.shell(ctx, "cp "+shell.Quote(fresh.Dir)+"/../workpulling ..")
	forBothFlows("kubectl rollout restart statefulset")
	forBothFlows("kubectl rollout status statefulset")
	s.shell(ctx, upgradeCommand("workpulling outbox shop"))
	s.shell(ctx, upgradeCommand("kubectl rollout restart deployment"))
	Eventually(ctx, s.Query).WithArguments("SELECT name FROM workpulling_outbox.flows").Should(Equal("shop"))
	forBothFlows("workpulling connect shop")
	s.shell(ctx, `rm -r hold workpulling; cp -r `+shell.Quote(fresh.Dir)+`/workpulling .
		sed -i 's/return sum(/return 0.0 if not prices else sum(/' app.py
		sed -i 's/^  flows: \["shop"\]/&\n  jobsMaySubmit: Enabled/; s/memory: 512Mi/memory: 1Gi/; /deduplicationWindowSeconds:/d; /maxBytes:/d' flow.yaml`)
	s.loadImage(ctx, currentImage)
	s.shell(ctx, upgradeCommand("kubectl apply -f flow.yaml"))
	forBothFlows("workpulling rollout status")
	s.shell(ctx, "kubectl set image deployment/web '*="+currentImage+"'")
	s.awaitWeb(ctx)
	forBothFlows("kubectl patch workpullingflow")

	By("letting the jobs run")
	Expect(s.Query(ctx, "SELECT count(*) > 0 FROM workpulling_outbox.jobs")).To(Equal("t"))
	delayed := s.Jobs(ctx, "shop", "reindex", "scheduled")
	Expect(delayed).To(HaveLen(1))
	Expect(s.Jobs(ctx, "shop", "average", "unfinished")).To(HaveLen(1))
	earlierCalls := len(geocoder.Calls())
	resumed := time.Now()
	s.shell(ctx, `workpulling resume shop; workpulling resume geocoder
		workpulling jobs retry shop --type average; workpulling jobs retry shop `+shell.Quote(delayed[0]))
	s.awaitRuns(ctx, "average 1 1", "confirm 20 20", "publish 1 1", "reindex 1 1", "thumbnail 20 20")
	Expect(s.Logs(ctx, "publish")).To(ConsistOf(ContainSubstring("album 7 has 20 thumbnails")))
	Eventually(ctx, s.Jobs).WithArguments("geocoder", "locate", "succeeded").Should(HaveLen(3 + backlog))
	calls := geocoder.Calls()[earlierCalls:]
	Expect(calls).To(HaveLen(backlog))
	Expect(calls[backlog-1].Time.Sub(resumed)).To(BeNumerically(">", 8*time.Second), "20 starts at 2 a second")

	By("removing the old rights, and using the recipes again")
	s.shell(ctx, upgradeCommand("kubectl delete role"))
	s.shell(ctx, `sed -i '/submitsOnlyFromJobs:/d; /^ *volumeMounts:/,/configMap:/d; /^apiVersion: rbac/,/^---/d' flow.yaml
		kubectl apply -f flow.yaml; workpulling rollout status shop`)
	s.inWeb(ctx, `start(8); edit(7, "final"); place_order(100, 100)`)
	s.awaitRuns(ctx, "average 1 1", "confirm 21 21", "publish 2 2", "reindex 2 2", "thumbnail 40 40")
	Expect(s.Logs(ctx, "publish")).To(ContainElement(ContainSubstring("album 8 has 20 thumbnails")))
}, SpecTimeout(40*time.Minute))

// upgradeCommand returns the first command in the changelog that starts with prefix.
func upgradeCommand(prefix string) string {
	GinkgoHelper()
	changelog, err := os.ReadFile(filepath.Join(current.root, "CHANGELOG.md"))
	Expect(err).NotTo(HaveOccurred())
	command := regexp.MustCompile("`" + regexp.QuoteMeta(prefix) + "[^`]*`").Find(changelog)
	Expect(command).NotTo(BeNil(), "the changelog has no command %q", prefix)
	return strings.Trim(string(command), "`")
}

// awaitWeb waits until only the web app's new pod is left.
func (s *shop) awaitWeb(ctx context.Context) {
	GinkgoHelper()
	s.shell(ctx, "kubectl rollout status deployment/web --timeout=5m")
	Eventually(ctx, s.Try).WithArguments("kubectl get pods -l app=web -o name").Should(WithTransform(strings.Fields, HaveLen(1)))
}

// inWeb runs Python in the web app's pod, with the names of the recipes.
func (s *shop) inWeb(ctx context.Context, program string) {
	GinkgoHelper()
	s.shell(ctx, "kubectl exec deployment/web -- python3 -c "+shell.Quote("from app import *; from geocoder import locate; from web import start\n"+program))
}

// awaitRuns waits for these lines of successfulRuns, and checks that no job is left that could add to them.
func (s *shop) awaitRuns(ctx context.Context, lines ...string) {
	GinkgoHelper()
	expected := strings.Join(lines, "\n")
	Eventually(ctx, s.Query).WithArguments(successfulRuns).Should(Equal(expected))
	Eventually(ctx, s.Query).WithArguments("SELECT count(*) FROM workpulling_outbox.jobs").Should(Equal("0"))
	for _, line := range lines {
		Eventually(ctx, s.Jobs).WithArguments("shop", strings.Fields(line)[0], "unfinished").Should(BeEmpty())
	}
	Expect(s.Query(ctx, successfulRuns)).To(Equal(expected))
}
