package main

import (
	"fmt"
	"os"
	"time"

	"github.com/workpulling/workpulling/test/harness"
)

func title(text string) { fmt.Printf("\n\033[1m── %s\033[0m\n", text) }

// table prints the result and says whether every line of it is true.
func table(documents []harness.Document, bad []badJobs, j *job, endings map[string]ending, v harness.Verdict, took time.Duration) bool {
	clean := true
	line := func(name string, value any, ok bool, remark string) {
		mark := "✓"
		if !ok {
			mark, clean = "✗", false
		}
		fmt.Printf("  %s %-22s %8v   %s\n", mark, name, value, remark)
	}
	n, submitted := len(documents), j.submitted.Load()
	line("submitted", j.submissions, n > 0, "documents, once each or again until stored")
	line("stored", submitted.Accepted, int(submitted.Accepted) == j.submissions, fmt.Sprintf("by the intake, after %d repeated submissions; refused %d", submitted.Repeats, submitted.Refused))
	confirmed := countEndings(endings, documents, "confirmed", "")
	line("confirmed", confirmed, confirmed == n, "every good document, as the intake says of each job")
	for _, b := range bad {
		dead := countEndings(endings, b.documents, "dead-lettered", b.reason)
		line(b.name, dead, dead == len(b.documents), fmt.Sprintf("with the reason %q", endings[b.documents[0].ID].Reason))
	}
	line("effects", v.Effects, v.Effects == n, "in the store, each with the hash of its document")
	line("lost", v.Lost, v.Lost == 0, "")
	line("wrong, split, foreign", fmt.Sprintf("%d, %d, %d", v.Wrong, v.Split, v.Foreign), v.Clean(), "effects with other content, more than one message id, no document")
	line("killed", len(j.killed), len(j.chaos) == 0, "things, in the middle of it")
	line("run again", v.Redelivered, true, fmt.Sprintf("executions after the first of a job; %d of them repeated a finished one", v.Duplicates))
	line("seconds", int(took.Seconds()), true, "with jobs slowed down, so that every kill meets running jobs")
	if clean {
		fmt.Println("\n  lost 0")
	} else {
		fmt.Println("\n  NOT CLEAN: a line above is false")
	}
	return clean
}

// clusterName is what a command line needs in front to mean the cluster of this run.
func clusterName() string {
	if name := os.Getenv("CLUSTER_NAME"); name != "" {
		return "CLUSTER_NAME=" + name + " "
	}
	return ""
}

// next says what to look at.
func next(kubectl *harness.Kubectl) {
	title("What to look at next")
	fmt.Printf("  export KUBECONFIG=%s\n", kubectl.Kubeconfig)
	fmt.Printf(`  kubectl get workpulling -A                                    both kinds
  kubectl -n %[1]s describe workpullingflow %[2]s        what its conditions say
  kubectl -n %[1]s logs %[2]s-producer-0                  the producer
  kubectl -n %[1]s logs -l workpulling.dev/pool=%[3]s -c workpulling-sidecar
  kubectl -n %[1]s scale workerpool %[3]s --replicas=5   more workers; then fewer, and see them drain
  %[4]smake demo                                                     all of it again
  %[4]smake cluster-down                                             stop the local cluster
`, namespace, flow, pool, clusterName())
}
