//go:build browser

package console

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	. "github.com/onsi/gomega"
)

var (
	jobCount = flag.Int("jobs", 1_000_000, "how many jobs wait during the benchmark")
	rounds   = flag.Int("rounds", 8, "pairs of throughput measurements, with and without open pages")
	window   = flag.Duration("window", 10*time.Second, "length of one throughput measurement")
)

const (
	batchSize = 1000
	// refreshInterval is the console's, after which it asks the flow again.
	refreshInterval = 2 * time.Second
)

var pages = []string{
	"/", "/flows/orders", "/flows/orders/jobs", "/flows/orders/jobs?state=running", "/flows/orders/jobs?key=tenant-7",
	"/flows/orders/jobs?state=cancelled", "/flows/orders/job?id=shop|waiting-0-7", "/flows/orders/dead-letters",
}

// BenchmarkConsole measures the pages of a flow with many jobs, and then the flow's throughput with
// and without all of them open. It asks as the script does, so a browser's CPU time is not counted.
func BenchmarkConsole(b *testing.B) {
	r := startRun(b, "backlog: {maxJobs: 10000000, maxBytes: 4000000000}")
	for batch := range *jobCount / batchSize {
		jobs := numbered(batchSize, job{ID: fmt.Sprint("waiting-", batch), Delay: "24h", Payload: []byte("ok")})
		for i := range jobs {
			jobs[i].Key = fmt.Sprint("tenant-", i)
		}
		r.submit(jobs...)
	}
	for batch := range max(*jobCount/100/batchSize, 1) {
		r.submit(numbered(batchSize, job{ID: fmt.Sprint("dead-", batch), Payload: fmt.Append(nil, "reject reason ", batch)})...)
	}
	r.Eventually(r.view).WithArguments("/flows/orders/jobs?state=runnable").Should(ContainSubstring("No runnable jobs"))

	for _, path := range pages {
		first, complete := r.timePage(path)
		fmt.Printf("%-42s first answer %4d ms, complete %4d ms\n", path, first.Milliseconds(), complete.Milliseconds())
	}
	var ratios []float64
	for round := range *rounds {
		rates := map[bool]float64{}
		for _, open := range []bool{round%2 == 0, round%2 != 0} { // so that a drift favours neither
			rates[open] = r.throughput(open, fmt.Sprint(round, open))
		}
		fmt.Printf("round %d: %.0f jobs/s without a console, %.0f with %d pages open\n", round+1, rates[false], rates[true], len(pages))
		ratios = append(ratios, rates[true]/rates[false])
	}
	if n := len(ratios); n > 0 {
		slices.Sort(ratios)
		b.ReportMetric(100*(1-(ratios[(n-1)/2]+ratios[n/2])/2), "%-median-loss")
	}
	b.ReportMetric(0, "ns/op")
}

// timePage opens a page in a new console, which has nothing cached.
func (r *run) timePage(path string) (first, complete time.Duration) {
	cold := *r
	cold.console = startConsole(r.tb, "ui", "--data", r.data(), "--listen", "127.0.0.1:0")
	defer cold.stop()
	for start := time.Now(); ; {
		page, err := cold.view(path)
		r.Expect(err).NotTo(HaveOccurred())
		if complete = time.Since(start); first == 0 {
			first = complete
		}
		if !strings.Contains(page, "notice loading") {
			r.Expect(page).NotTo(MatchRegexp(`notice (error|unavailable|absent)`))
			return first, complete
		}
	}
}

// throughput keeps the workers busy for one window, and returns the confirmed jobs per second.
func (r *run) throughput(open bool, name string) float64 {
	ctx, cancel := context.WithTimeout(r.tb.Context(), *window)
	defer cancel()
	var tabs sync.WaitGroup
	if open {
		for _, path := range pages {
			tabs.Go(func() {
				for ; ctx.Err() == nil; <-time.After(refreshInterval) {
					if _, err := r.view(path); err != nil {
						r.tb.Error(err)
					}
				}
			})
		}
	}
	start, before, submitted := time.Now(), r.confirmed(), 0
	for ; ctx.Err() == nil; submitted += batchSize {
		r.submit(numbered(batchSize, job{ID: fmt.Sprint(name, submitted), Payload: []byte("ok")})...)
		r.Eventually(r.confirmed).Should(BeNumerically(">=", before+submitted-3*batchSize))
	}
	r.Eventually(r.confirmed).Should(Equal(before + submitted))
	defer tabs.Wait()
	return float64(submitted) / time.Since(start).Seconds()
}

var confirmedTotal = regexp.MustCompile(`"confirmed":(\d+)`)

func (r *run) confirmed() int {
	request, err := http.NewRequest(http.MethodGet, "http://localhost/v1/flows/orders/status", http.NoBody)
	r.Expect(err).NotTo(HaveOccurred())
	status, err := send(r.intake, request)
	r.Expect(err).NotTo(HaveOccurred())
	n, err := strconv.Atoi(confirmedTotal.FindStringSubmatch(status)[1])
	r.Expect(err).NotTo(HaveOccurred())
	return n
}
