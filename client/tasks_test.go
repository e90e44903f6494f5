//go:build unix

package client_test

import (
	"os"
	"path/filepath"
	"testing"

	. "github.com/onsi/gomega"

	"github.com/workpulling/workpulling/client"
)

func (f *fixture) startWithTasks(spec string) {
	const table = `{"tasks":[{"name":"send_report","onFailure":"mark_failed"},{"name":"mark_failed"}]}`
	f.Expect(os.WriteFile(filepath.Join(f.dir, "tasks.json"), []byte(table), 0o600)).To(Succeed())
	f.start(spec, 1)
	f.eventuallyStatus().Should(HaveField("Live.DeclaredTasks", Equal([]string{"mark_failed", "send_report"})))
}

func TestMisspeltTasksAreNamedAtOnce(t *testing.T) {
	f := newFixture(t)
	f.startWithTasks("schedules: [{name: nightly, everySeconds: 86400, type: report}], suspendTasks: [mark_faild]")
	f.eventuallyStatus().Should(And(
		HaveField("Diagnosis", And(HaveField("Reason", "ScheduleInvalid"), HaveField("Remedy", ContainSubstring(`you may mean "send_report"`)))),
		HaveField("OtherProblems", ContainElement(And(
			HaveField("Reason", "SuspendedTaskUnknown"), HaveField("Remedy", ContainSubstring(`you may mean "mark_failed"`)))))))
	f.Expect(f.flow.SuspendTask(t.Context(), "send_reprot")).Error().To(MatchError(client.ErrNotFound))
	f.Expect(f.flow.ResumeTask(t.Context(), "mark_faild")).To(Succeed())
	f.eventuallyStatus().Should(HaveField("OtherProblems", BeEmpty()))
}

func TestAFailureJobCanBeCorrected(t *testing.T) {
	f, ctx := newFixture(t), t.Context()
	f.startWithTasks("")
	f.Expect(f.flow.SuspendTask(ctx, "mark_failed")).To(BeTrue())
	f.Expect(f.flow.Submit(ctx, texts("reject größer als 100%"), client.SubmitOptions{Type: "send_report"})).To(Equal(client.SubmitCounts{New: 1}))
	f.eventuallyStatus().Should(HaveField("Counts.Blocked", BeEquivalentTo(1)))
	page, err := f.flow.Jobs(ctx, client.JobFilter{State: "blocked"}, 0, 1)
	f.Expect(page.Items, err).To(ConsistOf(HaveField("ID", HavePrefix("||failure|"))))
	job := page.Items[0]
	f.Expect(f.flow.Job(ctx, job.ID)).To(HaveField("FailedJob", "local|0"))
	f.Expect(f.flow.Job(ctx, "local|0")).To(HaveField("FailureJob", job.ID))

	event, err := f.flow.Event(ctx, job)
	f.Expect(event.Attributes, err).To(And(HaveKey("workpullingfailed"), HaveKeyWithValue("workpullingreason", ContainSubstring("größer"))))
	event.Payload = []byte("corrected")
	f.Expect(f.flow.Replace(ctx, job.ID, job.Sequence, event)).To(HaveField("ID", job.ID))
	replaced, err := f.flow.Event(ctx, job)
	f.Expect(replaced.Attributes, err).To(Equal(event.Attributes))
	f.Expect(replaced.Payload).To(Equal(event.Payload))

	f.Expect(f.flow.ResumeTask(ctx, "mark_failed")).To(Succeed())
	f.eventuallyStatus().Should(HaveField("Live.Totals.Confirmed", BeEquivalentTo(1)))
}

func TestAnEditKeepsAUniqueName(t *testing.T) {
	f, ctx := newFixture(t), t.Context()
	f.start("", 0)
	call := func(id, payload string) client.Receipt {
		event := client.Event{Source: "shop", ID: id, ContentType: "text/plain", Payload: []byte(payload), UniqueName: "größe 7"}
		receipt, err := f.flow.Resubmit(ctx, event)
		f.Expect(err).NotTo(HaveOccurred())
		return receipt
	}
	first := call("1", "draft")
	f.Expect(f.flow.Cancel(ctx, first.ID, "")).To(HaveField("Cancelled", 1))
	call("1", "corrected")
	job, err := f.flow.Job(ctx, first.ID)
	f.Expect(err).NotTo(HaveOccurred())
	event, err := f.flow.Event(ctx, job)
	f.Expect(event.UniqueName, err).To(Equal("größe 7"))

	event.Payload, event.Unique, event.UniqueName = []byte("edited"), false, "" // as a client of 0.8 sends it
	f.Expect(f.flow.Resubmit(ctx, event)).To(HaveField("New", true))
	f.Expect(f.flow.Payload(ctx, first.ID)).To(Equal(client.Content{
		ContentType: "text/plain", Body: []byte("edited"), Unique: true, UniqueName: "größe 7",
	}))
}
