//go:build browser

package console

import (
	"context"
	"flag"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	. "github.com/onsi/gomega"
)

var dsn = flag.String("dsn", "", "an empty PostgreSQL database for the queue of BenchmarkSearch, instead of a Local queue")

// BenchmarkSearch times `jobs list --contains` for the oldest job, over a tenth of -jobs and over all. Every
// other batch has succeeded, and the rest waits. It then measures the flow's throughput with and without searches.
func BenchmarkSearch(b *testing.B) {
	spec := "backlog: {maxJobs: 10000000, maxBytes: 4000000000}, results: {maxBytes: 8000000000}, history: {inputs: Enabled}"
	var flags []string
	if *dsn != "" {
		b.Setenv("QUEUE_DSN", *dsn)
		spec += ", queue: {type: PostgreSQL, postgreSQL: {connectionSecretRef: {name: unused}}}"
		flags = []string{"--dsn", "orders=env:QUEUE_DSN"}
	}
	r := startRun(b, spec, flags...)
	batches := *jobCount / batchSize
	for batch := range batches {
		r.submit(mails(batch)...)
		r.Eventually(r.confirmed).Should(BeNumerically(">=", (batch/2+1)*batchSize))
		if done := batch + 1; done == batches/10 || done == batches {
			start := time.Now()
			found := r.search(b.Context())
			r.Expect(found).To(ContainSubstring(fmt.Sprintf("Found 1 in %d jobs", done*batchSize)))
			b.ReportMetric(time.Since(start).Seconds(), fmt.Sprintf("s/%d-jobs", done*batchSize))
		}
	}
	var ratios []float64
	for round := range *rounds {
		rates := map[bool]float64{}
		for _, searching := range []bool{round%2 == 0, round%2 != 0} { // so that a drift favours neither
			ctx, stop := context.WithCancel(b.Context())
			var searches sync.WaitGroup
			searches.Go(func() {
				for searching && ctx.Err() == nil {
					r.search(ctx)
				}
			})
			rates[searching] = r.throughput(false, fmt.Sprint(round, searching))
			stop()
			searches.Wait()
		}
		fmt.Printf("round %d: %.0f jobs/s alone, %.0f during a search\n", round+1, rates[false], rates[true])
		ratios = append(ratios, rates[true]/rates[false])
	}
	if n := len(ratios); n > 0 {
		slices.Sort(ratios)
		b.ReportMetric((ratios[(n-1)/2]+ratios[n/2])/2, "median-share-of-rate")
	}
	b.ReportMetric(0, "ns/op")
}

// mails have about 200 bytes, and every tenth has a letter that JSON has escaped.
func mails(batch int) []job {
	jobs := numbered(batchSize, job{ID: fmt.Sprint("mail-", batch)})
	for i := range jobs {
		name := "Sam"
		if i%10 == 0 {
			name = `Zo\u00eb`
		}
		jobs[i].Payload = fmt.Appendf(nil, `{"to": "user-%d-%d@example.com", "name": "%s", "text": %q}`, batch, i, name, strings.Repeat("Your order has shipped. ", 6))
		if batch%2 == 1 {
			jobs[i].Delay = "24h"
		}
	}
	return jobs
}

func (r *run) search(ctx context.Context) string {
	output, _ := exec.CommandContext(ctx, *binary, "jobs", "list", "orders", "--data", r.data(), "--contains", "USER-0-0@example.com").CombinedOutput()
	return string(output)
}
