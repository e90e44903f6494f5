package cli

import (
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
)

var (
	// clusterOnly matches the metrics of what a run does not have: the API server and its tokens.
	clusterOnly = regexp.MustCompile(`_(lease|tokens?|identity_records|tokenless|trusts)_`)
	// afterFirstEvent matches the counters that have no series before something is refused.
	afterFirstEvent = regexp.MustCompile(`_(dropped_messages|refused_identities)_total$`)
	referenceRow    = regexp.MustCompile("(?m)^\\| `(workpulling_\\w+)` \\| \\w+ \\| ([^|]*) \\|")
)

// scrapedInCluster returns the label names of each producer and worker metric in a cluster: those of
// the generated reference, and those that the PodMonitors add.
func scrapedInCluster(t *testing.T) map[string][]string {
	t.Helper()
	page, err := os.ReadFile("../../../docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	metrics := map[string][]string{}
	// The producer comes last: the workers of a run have no certificate, so only it has those metrics.
	for _, role := range []struct{ section, target string }{{"Worker", "namespace pod pool"}, {"Producer", "namespace pod flow"}} {
		_, section, _ := strings.Cut(string(page), "\n## "+role.section+"\n")
		section, _, _ = strings.Cut(section, "\n## ")
		for _, row := range referenceRow.FindAllStringSubmatch(section, -1) {
			labels := strings.Fields(strings.NewReplacer("`", "", ",", "").Replace(row[2]) + " " + role.target)
			slices.Sort(labels)
			if !clusterOnly.MatchString(row[1]) && !afterFirstEvent.MatchString(row[1]) {
				metrics[row[1]] = slices.Compact(labels)
			}
		}
	}
	return metrics
}

func TestRunServesTheMetricsOfACluster(t *testing.T) {
	t.Parallel()
	const withProblem = "spec:\n  schedules: [{name: never, cron: '0 0 30 2 *'}]\n" // so that each gauge has a series
	b := newBench(t, strings.Replace(fmt.Sprintf(manifests, "Local"), "spec:\n", withProblem, 1))
	b.start(b.ourApp(appPosted)...)
	b.submit("jobs", "1", "payload")
	b.confirmed("jobs", "1")

	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://run/metrics", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	answer, err := b.client.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(answer.Body)
	if err != nil {
		t.Fatalf("status %d: %v", answer.StatusCode, err)
	}
	got := map[string][]string{}
	for name, family := range families {
		if strings.HasPrefix(name, "workpulling_") && !afterFirstEvent.MatchString(name) {
			for _, label := range family.GetMetric()[0].GetLabel() {
				got[name] = append(got[name], label.GetName())
			}
		}
	}
	if diff := cmp.Diff(scrapedInCluster(t), got); diff != "" {
		t.Errorf("metrics and their labels (-cluster +run):\n%s", diff)
	}
	for name, want := range map[string]int{"workpulling_flow_confirmed_jobs_total": 1, "workpulling_worker_app_ready": 3, "go_goroutines": 1} {
		if n := len(families[name].GetMetric()); n != want {
			t.Errorf("%s has %d series, want %d", name, n, want)
		}
	}
	b.signal(syscall.SIGTERM)
	if code := b.wait(); code != 0 {
		t.Errorf("ended with %d", code)
	}
}
