//go:build unix

package client_test

import (
	"context"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	. "github.com/onsi/gomega"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/workpulling/workpulling/client"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/queue"
)

// texts returns a job for each payload, with its position as the id.
func texts(payloads ...string) iter.Seq[client.Submission] {
	return func(yield func(client.Submission) bool) {
		for i, payload := range payloads {
			if !yield(client.Submission{ID: fmt.Sprint(i), ContentType: "text/plain", Payload: []byte(payload)}) {
				return
			}
		}
	}
}

func TestSubmitCountsAndOrdersReceipts(t *testing.T) {
	f, ctx := newFixture(t), t.Context()
	f.start("", 0)
	many := slices.Repeat([]string{"same"}, 2500)
	f.Expect(f.flow.Submit(ctx, texts(many[:1200]...), client.SubmitOptions{})).To(Equal(client.SubmitCounts{New: 1200}))

	many[7], many[1500] = "changed", strings.Repeat("x", 3<<20)
	var receipts []client.Receipt
	f.Expect(f.flow.Submit(ctx, texts(many...), client.SubmitOptions{OnReceipt: func(r client.Receipt) { receipts = append(receipts, r) }})).
		To(Equal(client.SubmitCounts{New: 1299, Known: 1199, Refused: 2}))
	for i, r := range receipts {
		if r.Index != i {
			t.Fatalf("receipt %d has the index %d", i, r.Index)
		}
	}
	f.Expect(receipts[7].Error).To(MatchError(client.ErrConflict))
	f.Expect(receipts[1500].Error).To(MatchError(client.ErrInvalid))
	f.Expect(receipts[2499]).To(Equal(client.Receipt{Index: 2499, ID: "local|2499", Sequence: 2499, State: "stored", New: true}))

	f.Expect(f.flow.Submit(ctx, texts("other"), client.SubmitOptions{Source: "bob"})).To(Equal(client.SubmitCounts{New: 1}))
	refused, refusal := f.flow.Submit(ctx, slices.Values([]client.Submission{{ID: "\xff"}, {}, {ID: "p", Priority: "urgent"}}), client.SubmitOptions{})
	f.Expect(refused).To(Equal(client.SubmitCounts{Refused: 3}))
	f.Expect(refusal).To(And(MatchError(client.ErrInvalid), MatchError(ContainSubstring("3 of the jobs were refused, first the one at index 0"))))
	f.eventuallyStatus().Should(HaveField("Diagnosis.String()",
		"2500 jobs wait, but pool readers has 0 replicas; add workers with `--replicas readers=1`."))
}

func TestAnyIDNamesItsJob(t *testing.T) {
	f, ctx := newFixture(t), t.Context()
	f.start("", 0)
	for _, id := range []string{".", "..", "a/b", "a|b", "100%", "?x=#", "cancel", "ü ß", strings.Repeat("long", 100)} {
		var receipt client.Receipt
		f.Expect(f.flow.Submit(ctx, slices.Values([]client.Submission{{ID: id, Payload: []byte(id)}}),
			client.SubmitOptions{OnReceipt: func(r client.Receipt) { receipt = r }})).To(Equal(client.SubmitCounts{New: 1}))
		for _, name := range []string{id, receipt.ID} {
			f.Expect(f.flow.Payload(ctx, name)).To(Equal(client.Content{ContentType: "application/octet-stream", Body: []byte(id)}), name)
		}
		f.Expect(f.flow.Cancel(ctx, id, "")).To(Equal(client.Cancellation{Cancelled: 1}), id)
	}
	f.Expect(f.flow.Job(ctx, "unknown")).Error().To(MatchError(client.ErrNotFound))
	f.Expect(f.client.Flow("../x").Job(ctx, "1")).Error().To(MatchError(client.ErrInvalid))
}

func TestJobsAreListedRunAndCancelled(t *testing.T) {
	f, ctx := newFixture(t), t.Context()
	f.start("", 1)
	f.Expect(f.flow.Submit(ctx, slices.Values([]client.Submission{
		{ID: "held", Payload: []byte("hold")},
		{ID: "a", Payload: []byte("one"), Delay: time.Hour, Key: "acme", Priority: "high"},
		{ID: "b", Payload: []byte("two"), NotBefore: time.Now().Add(time.Hour), ExpiresIn: 2 * time.Hour, Key: "acme"},
	}), client.SubmitOptions{})).To(Equal(client.SubmitCounts{New: 3}))
	f.eventuallyStatus().Should(And(
		HaveField("Counts", Equal(&client.Counts{Scheduled: 2, Running: 1})),
		HaveField("Pools", Equal([]client.Pool{{Name: "readers", Desired: 1, Replicas: 1, Ready: 1}})),
		HaveField("Live.Totals.Stored", BeEquivalentTo(3)),
		HaveField("Live.Workers", ConsistOf(And(
			HaveField("Name", "readers-0"), HaveField("Slots", 2), HaveField("Busy", 1), HaveField("Idle", 1),
			HaveField("Jobs", ConsistOf(HaveField("ID", "local|held")))))),
		HaveField("Diagnosis.Reason", "Working")))
	f.Expect(f.flow.Jobs(ctx, client.JobFilter{State: "scheduled"}, 0, 1)).To(And(
		HaveField("Items", ConsistOf(And(HaveField("ID", "local|a"), HaveField("Priority", "high")))), HaveField("Next", BeEquivalentTo(2))))
	f.Expect(f.flow.Keys(ctx, 0)).To(Equal([]client.Key{{Key: "acme", Waiting: 2}}))

	f.Expect(f.flow.Result(ctx, "a")).Error().To(MatchError(client.ErrConflict))
	f.Expect(f.flow.RunNow(ctx, "a", "")).To(Succeed())
	f.Expect(f.flow.Wait(ctx, "a")).To(HaveField("State", "confirmed"))
	f.Expect(f.flow.Result(ctx, "a")).To(Equal(client.Content{ContentType: "text/plain", Body: []byte("ONE"), Sequence: 2}))

	f.Expect(f.flow.CancelJobs(ctx, client.JobFilter{}, "")).Error().To(MatchError(client.ErrInvalid))
	f.Expect(f.flow.CancelJobs(ctx, client.JobFilter{State: "stored"}, "")).To(Equal(client.Cancellation{Cancelled: 1, Requested: 1}))
	f.Expect(f.flow.Wait(ctx, "held")).To(HaveField("State", "cancelled"))
}

func TestDeadLettersAreGroupedAndDecided(t *testing.T) {
	f, ctx := newFixture(t), t.Context()
	f.start("", 1)
	f.Expect(f.flow.Submit(ctx, texts("reject bad", "reject bad row", "fail order 1", "fail order 2", "reject other"), client.SubmitOptions{})).
		Error().NotTo(HaveOccurred())
	f.eventuallyStatus().Should(HaveField("Diagnosis.Cause", "5 jobs are dead letters"))
	f.Expect(f.flow.Job(ctx, "2")).To(HaveField("History", ConsistOf(HaveField("Output.Text", "order 1\n"))))
	groups, err := f.flow.DeadLetterGroups(ctx, client.DeadLetterFilter{})
	f.Expect(groups, err).To(HaveLen(4))
	f.Expect(groups[0]).To(And(HaveField("Count", 2), HaveField("Reason", HaveSuffix("500; response: order *"))))

	i := slices.IndexFunc(groups, func(g client.DeadLetterGroup) bool { return g.Latest.ID == "local|0" })
	f.Expect(f.flow.Drop(ctx, client.DeadLetterFilter{Group: groups[i].Reason}, "")).To(Equal(1), "a longer reason is another group")
	f.Expect(f.flow.Drop(ctx, client.DeadLetterFilter{Reason: "other"}, "")).To(Equal(1))
	f.Expect(f.flow.Drop(ctx, client.DeadLetterFilter{ID: "0"}, "")).Error().To(MatchError(client.ErrConflict))
	f.Expect(os.WriteFile(filepath.Join(f.dir, "fixed"), nil, 0o600)).To(Succeed())
	f.Expect(f.flow.Redrive(ctx, client.DeadLetterFilter{ID: "1"}, "")).To(Equal(1))
	f.Expect(f.flow.Redrive(ctx, client.DeadLetterFilter{}, "")).To(Equal(2))
	f.eventuallyStatus().Should(And(HaveField("Live.Totals.Confirmed", BeEquivalentTo(3)), HaveField("Diagnosis.Reason", "Idle")))
}

func TestRunServesDeadLettersOverGRPC(t *testing.T) {
	f, ctx := newFixture(t), t.Context()
	f.start("", 1)
	f.Expect(f.flow.Submit(ctx, texts("reject a", "reject b"), client.SubmitOptions{})).Error().NotTo(HaveOccurred())
	f.eventuallyStatus().Should(HaveField("Diagnosis.Cause", "2 jobs are dead letters"))
	f.Expect(os.WriteFile(filepath.Join(f.dir, "fixed"), nil, 0o600)).To(Succeed())
	conn, err := grpc.NewClient("unix:"+f.dir+"/data/run/flows/words/producer.sock", grpc.WithTransportCredentials(insecure.NewCredentials()))
	f.Expect(err).NotTo(HaveOccurred())
	defer conn.Close()

	letters := pb.NewDeadLettersClient(conn)
	f.Expect(letters.ListDeadLetters(ctx, &pb.ListDeadLettersRequest{})).To(HaveField("DeadLetters", HaveLen(2)))
	f.Expect(letters.RedriveDeadLetter(ctx, &pb.DeadLetterRequest{MessageId: "local|0"})).NotTo(BeNil())
	f.Expect(letters.DropDeadLetter(ctx, &pb.DeadLetterRequest{MessageId: "local|1"})).NotTo(BeNil())
	f.Expect(f.flow.Wait(ctx, "0")).To(HaveField("State", "confirmed"))
	f.Expect(f.flow.Wait(ctx, "1")).To(HaveField("State", "dropped"))
}

func TestSuspendAndResume(t *testing.T) {
	f, ctx := newFixture(t), t.Context()
	f.start("", 0)
	f.Expect(f.flow.Suspend(ctx)).To(Succeed())
	f.Eventually(f.client.Flows).WithArguments(ctx).Should(ConsistOf(And(HaveField("State", "Suspended"), HaveField("Diagnosis.Reason", "Suspended"))))
	f.Expect(f.flow.Submit(ctx, texts("a"), client.SubmitOptions{})).Error().To(MatchError(client.ErrConflict))
	f.Expect(f.flow.Resume(ctx)).To(Succeed())
	f.eventuallyStatus().Should(HaveField("State", "Running"))
	f.Expect(f.flow.Submit(ctx, texts("a"), client.SubmitOptions{})).To(Equal(client.SubmitCounts{New: 1}))

	exported := 0
	f.Expect(f.flow.Export(ctx, func(s queue.Snapshot) error {
		for _, err := range s.Records {
			if exported++; err != nil {
				return err
			}
		}
		return nil
	})).To(Succeed())
	f.Expect(exported).To(Equal(1))

	f.Expect(f.client.Flow("wrods").Suspend(ctx)).To(MatchError(client.ErrNotFound))
	status, err := f.client.Flow("wrods").Status(ctx)
	f.Expect(err).To(MatchError(client.ErrNotFound))
	f.Expect(status.Diagnosis.String()).To(Equal("There is no flow wrods in this run; create it, or check the name (flows here: words)."))
}

func TestSuspendDispatchStoresJobsUntilResume(t *testing.T) {
	f, ctx := newFixture(t), t.Context()
	f.start("", 1)
	f.Expect(f.flow.Suspend(ctx)).To(Succeed())
	f.Expect(f.flow.SuspendDispatch(ctx)).To(Succeed())
	f.Expect(f.flow.Submit(ctx, texts("a"), client.SubmitOptions{})).To(Equal(client.SubmitCounts{New: 1}))
	f.eventuallyStatus().Should(And(HaveField("State", "Suspended"), HaveField("Live.Workers", HaveLen(1)),
		HaveField("Counts.Runnable", BeEquivalentTo(1)), HaveField("Diagnosis.Cause", ContainSubstring("stores new jobs"))))
	f.Expect(f.flow.Resume(ctx)).To(Succeed())
	f.eventuallyStatus().Should(And(HaveField("State", "Running"), HaveField("Live.Totals.Confirmed", BeEquivalentTo(1))))
}

func TestSubmitOutlastsAFullBacklogAndARestart(t *testing.T) {
	f, ctx := newFixture(t), t.Context()
	f.Expect(f.flow.Submit(ctx, texts("a"), client.SubmitOptions{})).Error().To(MatchError(ContainSubstring("no run is active")))

	const small = "backlog: {maxJobs: 5, maxBytes: 2097152}"
	f.start(small, 0)
	submitting, cancel := context.WithCancel(ctx)
	defer cancel()
	var counts client.SubmitCounts
	done, started := make(chan error, 1), make(chan struct{}, 40)
	go func() {
		var err error
		counts, err = f.flow.Submit(submitting, texts(slices.Repeat([]string{"a"}, 40)...),
			client.SubmitOptions{OnReceipt: func(client.Receipt) { started <- struct{}{} }})
		done <- err
	}()
	f.Eventually(started).Should(Receive())
	f.eventuallyStatus().Should(HaveField("Live.BacklogFull", true))
	f.stop()
	f.start(small, 1)
	f.Eventually(done).Should(Receive(Succeed()))
	f.Expect(counts.New + counts.Known).To(Equal(40))
	f.eventuallyStatus().Should(HaveField("Live.Totals.Confirmed", BeEquivalentTo(40)))
}
