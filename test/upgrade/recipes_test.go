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

// prepareRecipes adds testdata/audit.py to the release's app. Ten workers would starve a small machine.
const prepareRecipes = `cp "$ROOT/test/upgrade/testdata/audit.py" .; touch hold
	sed -i 's|^app = App("shop"|import audit\n&, around=audit.record|' app.py
	sed -i 's/maxReplicas: 10/maxReplicas: 1/' flow.yaml`

const deployRecipes = `psql "$DATABASE_URL" -c "CREATE TABLE runs (task text, id text)"
	kubectl create secret generic shop-env --from-literal=DATABASE_URL="$DATABASE_URL" --from-literal=GEOCODER_URL="$GEOCODER_URL"
	kubectl apply -f ../secret.yaml -f flow.yaml -f outbox.yaml
	kubectl wait workpullingflow,workerpool,jobsource --all --for=condition=Ready --timeout=5m
	kubectl create deployment web --replicas=0 --image="$IMAGE" -- python3 -m uvicorn web:site
	kubectl set env deployment/web --from=secret/shop-env
	workpulling connect shop --deployment web | sh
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
	for _, command := range []string{"CREATE TABLE articles", "CREATE TABLE search", "outbox shop --sql", "> outbox.yaml", "> ../secret.yaml"} {
		s.shell(ctx, page.Command(command))
	}
	s.shell(ctx, deployRecipes)
	s.awaitWeb(ctx)

	By("leaving jobs of each recipe waiting")
	s.inWeb(ctx, `start(7); average.options(id="cart-1").submit("bo@example.com", []); list(locate.map(["Lima", "Oslo", "Pune"]))`)
	Eventually(ctx, s.Query).WithArguments("SELECT count(*) >= 10 FROM runs WHERE task = 'thumbnail'").Should(Equal("t"))
	Eventually(ctx, s.Jobs).WithArguments("shop", "average", "retrying").Should(HaveLen(1))
	s.shell(ctx, `workpulling suspend shop --accept-jobs
		kubectl wait workpullingflow --all --for jsonpath='{.status.conditions[?(@.type=="Ready")].reason}'=Suspended --timeout 5m`)
	s.inWeb(ctx, fmt.Sprintf(`reindex.options(unique=True, delay=3600).submit(7)
for n in range(%d): locate.submit(f"Street {n}"); place_order(n)`, backlog))
	Expect(s.Query(ctx, "SELECT count(*) > 0 FROM workpulling_outbox.jobs")).To(Equal("t"))
	Expect(s.Jobs(ctx, "shop", "thumbnail", "unfinished")).NotTo(BeEmpty())

	By("taking the changelog's steps")
	s.shell(ctx, upgradeCommand("workpulling queue export"))
	upgradeWithMake(ctx)
	fresh := newShop(ctx, current, url)
	s.shell(ctx, "cp "+shell.Quote(fresh.Dir)+"/../workpulling ..")
	s.shell(ctx, upgradeCommand("kubectl rollout restart statefulset"))
	s.shell(ctx, upgradeCommand("kubectl rollout status statefulset"))
	s.shell(ctx, upgradeCommand("workpulling outbox shop"))
	s.shell(ctx, upgradeCommand("kubectl rollout restart deployment"))
	s.shell(ctx, `rm -r hold workpulling; cp -r `+shell.Quote(fresh.Dir)+`/workpulling .
		sed -i 's/return sum(/return 0.0 if not prices else sum(/' app.py`)
	s.loadImage(ctx, currentImage)
	s.shell(ctx, upgradeCommand("kubectl apply -f flow.yaml"))
	s.shell(ctx, upgradeCommand("workpulling rollout status"))
	s.shell(ctx, "kubectl set image deployment/web '*="+currentImage+"'")
	s.awaitWeb(ctx)

	By("letting the jobs run")
	Expect(s.Query(ctx, "SELECT count(*) > 0 FROM workpulling_outbox.jobs")).To(Equal("t"))
	delayed := s.Jobs(ctx, "shop", "reindex", "scheduled")
	Expect(delayed).To(HaveLen(1))
	Expect(s.Jobs(ctx, "shop", "average", "unfinished")).To(HaveLen(1))
	earlierCalls := len(geocoder.Calls())
	resumed := time.Now()
	s.shell(ctx, `workpulling resume shop
		workpulling jobs retry shop --type average; workpulling jobs retry shop `+shell.Quote(delayed[0]))
	s.awaitRuns(ctx, "average 1 1", "confirm 20 20", "locate 23 23", "publish 1 1", "reindex 1 1", "thumbnail 20 20")
	Expect(s.Logs(ctx, "publish")).To(ConsistOf(ContainSubstring("album 7 has 20 thumbnails")))
	calls := geocoder.Calls()[earlierCalls:]
	Expect(calls).To(HaveLen(backlog))
	Expect(calls[backlog-1].Time.Sub(resumed)).To(BeNumerically(">", 8*time.Second), "20 starts at 2 a second")

	By("using the recipes again")
	s.inWeb(ctx, `start(8); edit(7, "final"); place_order(100)`)
	s.awaitRuns(ctx, "average 1 1", "confirm 21 21", "locate 23 23", "publish 2 2", "reindex 2 2", "thumbnail 40 40")
	Expect(s.Logs(ctx, "publish")).To(ContainElement(ContainSubstring("album 8 has 20 thumbnails")))
}, SpecTimeout(40*time.Minute))

// upgradeCommand returns the first command of the changelog's first version that starts with prefix.
func upgradeCommand(prefix string) string {
	GinkgoHelper()
	changelog, err := os.ReadFile(filepath.Join(current.root, "CHANGELOG.md"))
	Expect(err).NotTo(HaveOccurred())
	section := strings.Split(string(changelog), "\n## ")[1]
	command := regexp.MustCompile("`" + regexp.QuoteMeta(prefix) + "[^`]*`").FindString(section)
	Expect(command).NotTo(BeEmpty(), "the changelog has no command %q", prefix)
	return strings.Trim(command, "`")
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
	s.shell(ctx, "kubectl exec deployment/web -- python3 -c "+shell.Quote("from app import *; from web import start\n"+program))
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
