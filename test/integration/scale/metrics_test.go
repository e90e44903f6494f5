//go:build integration

package scale

import (
	"context"
	"crypto/tls"
	"fmt"
	"math"
	"net/http"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
)

// scraper reads the metrics of operators at one address.
type scraper struct {
	address, token string
	client         *http.Client
}

func newScraper(address, token string) *scraper {
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}} // it is a process of this test's
	return &scraper{address: address, token: token, client: &http.Client{Transport: transport, Timeout: 10 * time.Second}}
}

// scrape is what an operator has counted since its start.
type scrape map[string]*dto.MetricFamily

func (s *scraper) read(ctx context.Context) (scrape, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+s.address+"/metrics", http.NoBody)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+s.token)
	response, err := s.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the operator answered %s", response.Status)
	}
	parser := expfmt.NewTextParser(model.LegacyValidation)
	return parser.TextToMetricFamilies(response.Body)
}

// sum adds the series of a metric up that have all these labels, given as name and value in turns.
func (s scrape) sum(name string, labels ...string) float64 {
	total := 0.0
	for _, m := range s[name].GetMetric() {
		if has(m, labels) {
			total += m.GetGauge().GetValue() + m.GetCounter().GetValue() + m.GetUntyped().GetValue() + float64(m.GetHistogram().GetSampleCount())
		}
	}
	return total
}

func has(m *dto.Metric, labels []string) bool {
	for i := 0; i+1 < len(labels); i += 2 {
		found := false
		for _, l := range m.GetLabel() {
			found = found || l.GetName() == labels[i] && l.GetValue() == labels[i+1]
		}
		if !found {
			return false
		}
	}
	return true
}

// quantile is that of a histogram, of what came in since another scrape, as Prometheus would tell it. Without a sample it is 0.
func (s scrape) quantile(q float64, before scrape, name string, labels ...string) time.Duration {
	counts, bounds := map[float64]float64{}, []float64(nil)
	add := func(from scrape, sign float64) {
		for _, m := range from[name].GetMetric() {
			if !has(m, labels) {
				continue
			}
			for _, b := range m.GetHistogram().GetBucket() {
				if _, known := counts[b.GetUpperBound()]; !known {
					bounds = append(bounds, b.GetUpperBound())
				}
				counts[b.GetUpperBound()] += sign * float64(b.GetCumulativeCount())
			}
		}
	}
	add(s, 1)
	add(before, -1)
	if len(bounds) == 0 {
		return 0
	}
	total := counts[bounds[len(bounds)-1]]
	low, below := 0.0, 0.0
	for _, high := range bounds {
		if n := counts[high]; total > 0 && n >= q*total {
			if math.IsInf(high, 1) {
				high = low
			}
			return time.Duration((low + (high-low)*(q*total-below)/max(n-below, 1)) * float64(time.Second)).Round(time.Millisecond)
		}
		low, below = high, counts[high]
	}
	return 0
}
