package main

import (
	"testing"

	"github.com/workpulling/workpulling"
)

func TestSend(t *testing.T) {
	job, err := send.Job(mail{To: "ana@example.com"})
	if err != nil {
		t.Fatal(err)
	}
	run := workpulling.RunJob(t.Context(), workpulling.Tasks(send), workpulling.Delivery{Job: job})
	if got := string(run.Output.Body); got != "sent to ana@example.com" {
		t.Errorf("the job is %s with the result %q: %s", run.Outcome, got, run.Reason)
	}
}
