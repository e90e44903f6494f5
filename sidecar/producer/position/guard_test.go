package position

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/go-logr/logr"
	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/queue"
)

func open(path, name string) *Guard {
	g := &Guard{}
	g.Open(logr.Discard(), path, name, false)
	return g
}

func TestGuardJudgesALoad(t *testing.T) {
	type known = runtimeconfig.QueuePosition
	type outcome struct {
		MayCreate, Refused, Recorded bool
		LostJobs                     int64
	}
	at := func(cursor, revision int64) queue.Position {
		return queue.Position{Cursor: cursor, Revision: revision, Origin: 1}
	}
	refused := outcome{Refused: true}
	accepted := func(jobs int64) outcome { return outcome{MayCreate: true, Recorded: true, LostJobs: jobs} }
	for name, tc := range map[string]struct {
		newPod, imported bool
		nonce            int64
		operator         *known
		found            queue.Position
		want             outcome
	}{
		"restart":                     {found: at(150, 9)},
		"lost jobs":                   {found: at(100, 5), want: refused},
		"lost changes":                {found: at(150, 8), want: refused},
		"complete copy":               {found: queue.Position{Cursor: 150, Origin: 2}},
		"complete restore":            {nonce: 1, found: at(150, 9), want: outcome{MayCreate: true}},
		"incomplete restore":          {nonce: 1, found: at(100, 5), want: accepted(50)},
		"accepted lost changes":       {nonce: 1, found: at(150, 8), want: accepted(0)},
		"import of an older export":   {imported: true, found: at(100, 0), want: accepted(50)},
		"the operator knows more":     {nonce: 1, operator: &known{LastSequence: 170}, found: at(150, 9), want: accepted(20)},
		"accepted by another pod":     {nonce: 1, operator: &known{RecoverNonce: 1, Used: true}, found: at(100, 5)},
		"new flow":                    {newPod: true, want: outcome{MayCreate: true}},
		"new pod":                     {newPod: true, operator: &known{Used: true}, found: at(1, 1)},
		"new pod, incomplete restore": {newPod: true, nonce: 3, operator: &known{RecoverNonce: 2, LastSequence: 150}, found: at(100, 5), want: accepted(50)},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), FileName)
			if !tc.newPod {
				earlier := open(path, "q")
				stop := earlier.KeepSaved()
				earlier.Observe(at(150, 9))
				stop()
			}
			if tc.imported {
				if err := AcceptNext(path); err != nil {
					t.Fatal(err)
				}
			}
			g := open(path, "q")
			g.Configure(tc.nonce, tc.operator)
			got := outcome{MayCreate: g.AdmitAbsent() == nil}
			for range 2 { // a second load adds no loss
				g.Observe(tc.found)
				got.Refused = g.Admit(tc.found) != nil
				g.Configure(tc.nonce, tc.operator)
			}
			saved := open(path, "q").Record()
			got.Recorded, got.LostJobs = saved.LastLoss.Message != "", saved.LostJobs
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

func TestNonceOfAHealthyFlowAcceptsNoLaterLoss(t *testing.T) {
	var g Guard
	g.Observe(queue.Position{Cursor: 5})
	g.Configure(1, nil)
	g.Observe(queue.Position{Cursor: 5})
	if g.Admit(queue.Position{Cursor: 4}) == nil {
		t.Error("the loss was accepted")
	}
}

func TestQueueWithoutJobsIsNotCreatedAgain(t *testing.T) {
	var g Guard
	g.Observe(queue.Position{Origin: 1})
	if g.AdmitAbsent() == nil {
		t.Error("the queue may be created")
	}
}

func TestLoadThatNeverCommitsRaisesNoPosition(t *testing.T) {
	var g Guard
	for _, cursor := range []int64{5, 4} {
		if err := g.Admit(queue.Position{Cursor: cursor}); err != nil {
			t.Error(err)
		}
	}
}

func FuzzRecordOfAnotherQueueIsIgnored(f *testing.F) {
	f.Add([]byte(`{"queue":"other","position":{"cursor":5},"used":true}`))
	f.Add([]byte(`{"used":true,"position":`))
	f.Fuzz(func(t *testing.T, content []byte) {
		path := filepath.Join(t.TempDir(), FileName)
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(Record{Queue: path}, open(path, path).Record()); diff != "" {
			t.Error(diff)
		}
	})
}
