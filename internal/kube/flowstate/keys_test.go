package flowstate

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

func TestWarningsNameAKey(t *testing.T) {
	report := &protocolv1.FlowStats{
		State: "Running", QueueAvailable: true, KeyFailure: "status 500",
		Jobs:         &protocolv1.JobCounts{FailingKeys: 6, FullKeys: 1, BlockedKeys: 1},
		TroubledKeys: &protocolv1.TroubledKeys{Failing: "a", Full: "b", Blocked: "c", Hung: "d", HungWorker: "w-0"},
	}
	want := []Problem{
		Warning("KeysBlocked", `the jobs of key "c" wait behind a dead letter`,
			"find it with `workpulling jobs list f --state dead-lettered --key 'c' -n shop` and redrive or drop it, "+
				"or set spec.keys.deadLetterPolicy to Skip").about(Subject{Key: "c"}).listing("dead-lettered"),
		Warning("KeysFailing", `a handler on w-0 is past its timeout, and can hold up the jobs of key "d" until it answers or its app restarts`,
			"find them with `workpulling jobs list f --state unfinished --key 'd' -n shop`, and restart that worker or change its pool's spec.handler.hangPolicy").
			about(Subject{Key: "d", Worker: "w-0"}).listing("stored"),
		Warning("KeysFailing", `the jobs of key "a" and others keep failing, and get only part of the slots until one succeeds: status 500`,
			"find them with `workpulling jobs list f --state retrying --key 'a' -n shop`, then remove the cause and make them due with "+
				"`workpulling jobs retry f --state retrying --key 'a' -n shop`, or cancel them with "+
				"`workpulling jobs cancel f --state retrying --key 'a' -n shop`").about(Subject{Key: "a"}).listing("retrying"),
		Warning("KeysFull", `the jobs of key "b" have reached spec.keys.maxJobs, so further ones are refused`,
			"find them with `workpulling jobs list f --state unfinished --key 'b' -n shop` and let them finish or cancel them, or raise the limit").about(Subject{Key: "b"}).listing("stored"),
	}
	if diff := cmp.Diff(want, Flow{Name: "f", Namespace: "shop"}.Problems(report)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestAKeyStaysText(t *testing.T) {
	for key, want := range map[string]struct{ text, flag string }{
		"":          {"1 key", ""},
		"Zoë $HOME": {`key "Zoë $HOME"`, " --key 'Zoë $HOME'"},
		`it's "x"`:  {`key "it's \"x\""`, ` --key 'it'\''s "x"'`},
		"a`b`":      {`key "a\x60b\x60"`, " --key KEY"},
		`a\'b`:      {`key "a\\'b"`, " --key KEY"},
		"a\u202eb":  {`key "a\u202eb"`, " --key KEY"},
	} {
		got := []string{someKeys(1, key), Flow{Name: "f"}.listJobs(key, "unfinished")}
		if diff := cmp.Diff([]string{want.text, "`workpulling jobs list f --state unfinished" + want.flag + "`"}, got); diff != "" {
			t.Errorf("%q (-want +got):\n%s", key, diff)
		}
	}
}

func TestAJobsIDStaysOneArgumentOfItsCommand(t *testing.T) {
	for id, want := range map[string]string{"local|a-1": "'local|a-1'", "it's": `'it'\''s'`, "--all": "ID", "a`b": "ID", "a\nb": "ID"} {
		if diff := cmp.Diff("`workpulling jobs get f "+want+"`", Flow{Name: "f"}.jobCommand("get", id)); diff != "" {
			t.Errorf("%q (-want +got):\n%s", id, diff)
		}
	}
}
