//go:build e2e

package e2e

import (
	"context"
	"net/http"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
)

var _ = Describe("A pool that runs a command", Label("command"), func() {
	It("needs no shell, and runs every job once through a wrong program and a change of handler", func(ctx context.Context) {
		const pool = "workerpool/commands"
		b := newBed(ctx)
		b.beside(ctx)
		Expect(kubectl.ApplyFile(ctx, root, images, b.namespace, "config/samples/flow.yaml")).To(Succeed())
		Expect(kubectl.ApplyFile(ctx, root, images, b.namespace, "config/samples/pool-command.yaml", `"--once"`, `"--once", "--at-least=1s"`)).To(Succeed())
		b.wait(ctx, "workpullingflow/documents", "Ready")
		b.wait(ctx, pool, "Ready")
		b.tools(ctx)
		commands := b.pods(ctx, "commands")

		By("naming a program that the image lacks")
		b.change(ctx, pool, `{"spec":{"handler":{"command":{"argv":["/bin/sh"]}}}}`)
		b.shows(ctx, pool, "Progressing", "False PodsFailing")
		Expect(b.pods(ctx, "commands")).To(ContainElements(commands))
		r := b.submit(ctx, "documents", 200)
		r.started(ctx, 20)

		By("switching to HTTP under load")
		_, err := b.get(ctx, "patch", pool, "--type=json", "-p", `[
			{"op":"replace","path":"/spec/handler","value":{"http":{}}},
			{"op":"add","path":"/spec/template/spec/containers/0/args","value":["work","--store=http://effects"]}]`)
		Expect(err).NotTo(HaveOccurred())
		r.accepted(ctx)
		Expect(r.finished(ctx).Redelivered).To(BeZero(), "every command is shorter than the drain")
		Eventually(func() []string { return b.pods(ctx, "commands") }).WithContext(ctx).ShouldNot(ContainElement(BeElementOf(commands)))
		b.settled(ctx, "documents")
	}, SpecTimeout(10*time.Minute))

	It("finds, ends and logs the processes of a cancelled job without privileges", func(ctx context.Context) {
		b := newBed(ctx)
		b.beside(ctx)
		Expect(kubectl.ApplyFile(ctx, root, images, b.namespace, "config/samples/flow.yaml")).To(Succeed())
		Expect(kubectl.ApplyFile(ctx, root, images, b.namespace, "config/samples/pool-command.yaml",
			`"--once"`, `"--once", "--at-least=10m"`, "replicas: 3", "replicas: 1", "timeoutSeconds: 30", "timeoutSeconds: 600")).To(Succeed())
		b.wait(ctx, "workpullingflow/documents", "Ready")
		b.wait(ctx, "workerpool/commands", "Ready")
		b.tools(ctx)
		log := func() (string, error) { return b.get(ctx, "logs", "-l", "app=commands", "-c", "app", "--tail=-1") }
		owner := b.client(ctx, "owner", "create, get")
		owner.submit(ctx, http.StatusCreated, "unwanted")
		Eventually(log).WithContext(ctx).Should(ContainSubstring("first job"))

		status, body := owner.call(ctx, http.MethodDelete, jobPath("unwanted"), "")
		Expect(status).To(BeElementOf(http.StatusOK, http.StatusAccepted), body)
		Eventually(owner.lookUp).WithContext(ctx).WithArguments("unwanted").Should(HaveField("State", "cancelled"))
		Eventually(log).WithContext(ctx).Should(ContainSubstring("the job was cancelled"))
		Expect(log()).To(And(ContainSubstring("sent SIGTERM to app (pid"), Not(ContainSubstring("may still be running"))))
	}, SpecTimeout(10*time.Minute))
})
