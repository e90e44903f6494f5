//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"

	"github.com/workpulling/workpulling/test/harness"
)

const (
	celeryImage   = "celery.invalid/shop:test"
	celeryWorkers = "workpulling.dev/pool=shop"
	// celeryFiles fills $1 with the app, and with the packages that the Python of a host image lacks.
	celeryFiles = `conda=$(dirname "$(hack/conda-tool.sh test/examples/conda-packages.txt)")
		packages=$(cd "$conda" && echo lib/python3.??/site-packages)
		mkdir -p "$1"/{app,local/bin,"local/$packages"}
		ln -s "$conda/$packages"/{celery,kombu,django,asgiref,sqlparse,psycopg*} "$1/local/$packages"
		ldd "$conda/lib/libpq.so.5" | grep -o "$conda/[^ ]*" | xargs cp -t "$1/local/lib" "$conda/lib/libpq.so.5"
		sed '1c#!/usr/local/bin/python3' "$conda/bin/celery" >"$1/local/bin/celery"
		chmod +x "$1/local/bin/celery"
		cp "$(hack/conda-tool.sh tini=0.19.0)/tini" "$1/local/bin"
		cp -r examples/celery/{manage.py,shop} test/e2e/testdata/celery/long_task.py "$1/app"
		cp examples/celery/original/*.py "$1/app/shop"
		cat test/e2e/testdata/celery/settings.py >>"$1/app/shop/settings.py"`
)

var _ = Describe("The Celery example", Label("celery", "long"), Serial, func() {
	It("keeps its tasks through a burst from zero, a rollout, a node drain and a killed worker", func(ctx context.Context) {
		s := newCeleryShop(ctx)
		s.sleeps(ctx, "shop")

		By("placing a burst of orders")
		s.placeOrders(ctx, 50)
		s.awaitReceipts(ctx)

		By("rolling out during a task that outlasts the pool's timeout and its drain timeout of 120 s")
		worker := s.startLongTask(ctx, "rollout")
		s.change(ctx, "workerpool/shop", `{"spec": {"template": {"metadata": {"annotations": {"example.com/restarted": "now"}}}}}`)
		s.placeOrders(ctx, 5)
		Consistently(s.mails).WithContext(ctx).WithArguments("rollout started on").WithTimeout(135 * time.Second).WithPolling(5 * time.Second).Should(ConsistOf(worker))
		Expect(s.endLongTask(ctx, "rollout")).To(Equal(worker))
		Eventually(s.get).WithContext(ctx).WithArguments("get", "pods", "-l", celeryWorkers, "-o",
			`go-template={{range .items}}{{index .metadata.annotations "example.com/restarted"}}{{end}}`).Should(MatchRegexp("^(now)*$"))

		By("draining the workers' node")
		worker = s.startLongTask(ctx, "drain")
		s.placeOrders(ctx, 5)
		s.only(ctx, s.here)
		drained := make(chan error, 1)
		go func() {
			_, err := kubectl.Get(ctx, "drain", s.there, "--ignore-daemonsets", "--delete-emptydir-data", "--timeout=2m")
			drained <- err
		}()
		Eventually(s.get).WithContext(ctx).WithArguments("get", "pod", worker, "-o", "jsonpath={.metadata.deletionTimestamp}").ShouldNot(BeEmpty())
		Consistently(ctx, drained).WithTimeout(8 * time.Second).ShouldNot(Receive())
		Expect(s.endLongTask(ctx, "drain")).To(Equal(worker))
		Eventually(ctx, drained).Should(Receive(BeNil()))
		s.awaitReceipts(ctx)
		Expect(s.mails(ctx, "Receipt for order")).To(HaveLen(s.orders), "only a kill can repeat a task")

		By("killing a worker")
		worker = s.startLongTask(ctx, "kill")
		s.placeOrders(ctx, 5)
		s.killCelery(ctx, worker)
		Eventually(s.mails).WithContext(ctx).WithArguments("kill started on").Should(HaveLen(2))
		s.endLongTask(ctx, "kill")
		s.awaitReceipts(ctx)

		By("returning to zero while a countdown waits")
		s.inDjango(ctx, "import long_task; long_task.wait_for_file.apply_async(['countdown'], countdown=45)")
		s.sleeps(ctx, "shop")
		Expect(s.mails(ctx, "countdown started on")).To(BeEmpty())
		s.endLongTask(ctx, "countdown")

		By("letting beat find an order whose task was never published")
		s.inDjango(ctx, "Order.objects.create(email='ben@example.com', cents=1)")
		s.orders++
		Expect(s.get(ctx, "scale", "deployment/beat", "--replicas=1")).Error().NotTo(HaveOccurred())
		s.awaitReceipts(ctx)

		s.settled(ctx, "shop")
		for name, starts := range map[string]int{"rollout": 1, "drain": 1, "kill": 2, "countdown": 1} {
			Expect(s.mails(ctx, name+" started on")).To(HaveLen(starts), name)
		}
	}, SpecTimeout(12*time.Minute))
})

// celeryShop is examples/celery/cluster.yaml in a namespace. Its first workers get the second node to themselves.
type celeryShop struct {
	*apart
	orders int
}

func newCeleryShop(ctx context.Context) *celeryShop {
	GinkgoHelper()
	files := GinkgoT().TempDir()
	bash(ctx, celeryFiles, files)
	loadHostImage(ctx, celeryImage, "python find cat touch "+files+"/local=/usr/local "+files+"/app=/app")
	db := newDatabase(ctx)
	db.exec(ctx, "postgres", "CREATE DATABASE shop OWNER "+role)

	s := &celeryShop{apart: newApart(ctx)}
	Expect(s.get(ctx, "create", "secret", "generic", "shop-db", "--from-literal=PGHOST="+db.Host, "--from-literal=PGPORT="+strconv.Itoa(db.Port),
		"--from-literal=PGUSER="+role, "--from-literal=PGPASSWORD=first")).Error().NotTo(HaveOccurred())
	Expect(kubectl.ApplyFile(ctx, root, images, s.namespace, "examples/celery/cluster.yaml",
		"registry.invalid/shop", celeryImage,
		"maxReplicas: 2", "maxReplicas: 2\n    scaleDownDelaySeconds: 10",
		"timeoutSeconds: 600", "timeoutSeconds: 25",
		"wakeAheadSeconds: 60", "wakeAheadSeconds: 1",
		"replicas: 1", "replicas: 0", // beat would keep the pool awake, and make up for lost tasks
	)).To(Succeed())
	s.wait(ctx, "workpullingflow/shop", "Ready")
	s.rolledOut(ctx, "web")
	s.inWeb(ctx, "python3", "manage.py", "migrate", "--run-syncdb")
	s.only(ctx, s.there)
	return s
}

func (s *celeryShop) inWeb(ctx context.Context, command ...string) string {
	GinkgoHelper()
	out, err := s.get(ctx, append([]string{"exec", "deployment/web", "--"}, command...)...)
	Expect(err).NotTo(HaveOccurred())
	return out
}

func (s *celeryShop) inDjango(ctx context.Context, code string) {
	GinkgoHelper()
	s.inWeb(ctx, "python3", "manage.py", "shell", "-c", code)
}

// mails returns the rest of each subject that starts with the words.
func (s *celeryShop) mails(ctx context.Context, words string) (rests []string) {
	GinkgoHelper()
	for line := range strings.Lines(s.inWeb(ctx, "find", "mail", "-type", "f", "-exec", "cat", "{}", "+")) {
		if rest, ok := strings.CutPrefix(line, "Subject: "+words); ok {
			rests = append(rests, strings.TrimSpace(rest))
		}
	}
	return rests
}

func (s *celeryShop) placeOrders(ctx context.Context, count int) {
	GinkgoHelper()
	s.inWeb(ctx, "python3", "-c", fmt.Sprintf(`from urllib.request import urlopen
for _ in range(%d): urlopen("http://127.0.0.1:8000/orders", b"email=ana@example.com&cents=1250").read()`, count))
	s.orders += count
}

func (s *celeryShop) awaitReceipts(ctx context.Context) {
	GinkgoHelper()
	orders := make([]string, s.orders)
	for i := range orders {
		orders[i] = strconv.Itoa(i + 1)
	}
	Eventually(s.mails).WithContext(ctx).WithArguments("Receipt for order").Should(ContainElements(orders))
}

// startLongTask returns the pod in which the task has started.
func (s *celeryShop) startLongTask(ctx context.Context, name string) string {
	GinkgoHelper()
	s.inDjango(ctx, fmt.Sprintf("import long_task; long_task.wait_for_file.delay(%q)", name))
	return s.awaitMail(ctx, name+" started on")
}

// endLongTask returns the pod in which the task has ended.
func (s *celeryShop) endLongTask(ctx context.Context, name string) string {
	GinkgoHelper()
	s.inWeb(ctx, "touch", "mail/"+name)
	return s.awaitMail(ctx, name+" ended on")
}

func (s *celeryShop) awaitMail(ctx context.Context, words string) string {
	GinkgoHelper()
	Eventually(s.mails).WithContext(ctx).WithArguments(words).Should(HaveLen(1))
	return s.mails(ctx, words)[0]
}

// killCelery kills a pod's main Celery process. Its children have the same command line, so they are told apart by their parent.
func (s *celeryShop) killCelery(ctx context.Context, worker string) {
	GinkgoHelper()
	uid, err := s.get(ctx, "get", "pod", worker, "-o", "jsonpath={.metadata.uid}")
	Expect(err).NotTo(HaveOccurred())
	pid, err := harness.Signal(uid, "/usr/local/bin/python3", 0) // signal 0 only finds a process
	Expect(err).NotTo(HaveOccurred())
	bash(ctx, `read -r _ _ _ parent _ <"/proc/$1/stat"
		if cmp -s "/proc/$1/cmdline" "/proc/$parent/cmdline"; then kill -9 "$parent"; else kill -9 "$1"; fi`, strconv.Itoa(pid))
}
