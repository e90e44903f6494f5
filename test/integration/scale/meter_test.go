//go:build integration

package scale

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/workpulling/workpulling/test/integration/audit"
)

const mebibyte = 1 << 20

// meter measures the phases of a test, for the operator or for the controllers of Deployments.
type meter struct {
	*bed
	// of selects the users whose requests count.
	of       func(user string) bool
	profiler *profiler
	// last is the operator's most recent scrape.
	last   scrape
	phases []phase
}

// phase is what one part of the test took.
type phase struct {
	name             string
	took             time.Duration
	writes, requests []audit.Request
	// parts are the CPU time of each process in the phase, and its peak memory so far.
	parts map[string]usage
	// reconciles and p99, of those of pools, are known for the operator alone.
	reconciles float64
	p99        time.Duration
}

// usages are those of the control plane, the test, and the operator if one runs.
func (m *meter) usages() map[string]usage {
	parts := components()
	if m.operator != nil {
		parts["operator"] = usageOf(strconv.Itoa(m.operator.PID()))
	}
	return parts
}

// phase measures the time and CPU of what. Its requests include those that follow, until there has
// been no write for quiet.
func (m *meter) phase(name string, quiet time.Duration, what func()) phase {
	m.t.Helper()
	before, began := m.usages(), time.Now()
	profiled := m.profiler.begin(name)
	what()
	p := phase{name: name, took: time.Since(began), parts: m.usages()}
	for part, now := range p.parts {
		now.cpu -= before[part].cpu
		p.parts[part] = now
	}
	profiled()
	m.rest(m.of, began.Add(p.took), quiet)
	p.requests = m.asked(began, m.of)
	p.writes = audit.Only(p.requests, stored)
	if m.operator != nil {
		const histogram = "controller_runtime_reconcile_time_seconds"
		last := m.last
		m.awaitScrape("reading the metrics", func(scrape) string { return "" })
		p.reconciles, p.p99 = m.last.sum(histogram)-last.sum(histogram), m.last.quantile(0.99, last, histogram, "controller", "workerpool")
	}
	m.phases = append(m.phases, p)
	others := m.asked(began, func(user string) bool { return !m.of(user) })
	m.t.Logf("%s\n%s\nand by the other controllers:\n%s", p, sortedCounts(p.requests), sortedCounts(others))
	return p
}

// awaitScrape reads the operator's metrics until they lack nothing.
func (m *meter) awaitScrape(what string, lacks func(scrape) string) {
	m.t.Helper()
	m.await(what, *patience, func() string {
		now, err := m.scraper.read(m.t.Context())
		if err != nil {
			return err.Error()
		}
		m.last = now
		return lacks(now)
	})
}

func (p phase) String() string {
	cpu := func(part string) float64 { return p.parts[part].cpu.Seconds() }
	return fmt.Sprintf("| %s | %.1f | %d | %d | %.0f | %s | %.1f | %.0f | %.1f | %.0f | %.1f | %.1f | %.1f |",
		p.name, p.took.Seconds(), len(p.writes), len(p.requests), p.reconciles, p.p99, cpu("operator"), p.parts["operator"].peak/mebibyte,
		cpu("kube-controller-manager"), p.parts["kube-controller-manager"].peak/mebibyte, cpu("kube-apiserver"), cpu("etcd"), cpu("test"))
}

// report shows all phases as a table.
func (m *meter) report() {
	m.t.Helper()
	lines := []string{
		"", "| phase | time, s | writes | requests | reconciles | of a pool, p99 | operator CPU, s | peak, MiB | " +
			"controller manager CPU, s | peak, MiB | API server CPU, s | etcd CPU, s | simulated nodes CPU, s |",
		"|---|" + strings.Repeat("---:|", 12),
	}
	for _, p := range m.phases {
		lines = append(lines, p.String())
	}
	m.t.Log(strings.Join(lines, "\n"))
}

// peak is the operator's highest resident memory in any phase, in bytes.
func peak(phases []phase) (bytes float64) {
	for _, p := range phases {
		bytes = max(bytes, p.parts["operator"].peak)
	}
	return bytes
}

// compare returns a table of the phases that both pools and Deployments went through.
func compare(pools, deployments []phase) string {
	lines := []string{"", "| phase | pools, s | Deployments, s | ratio | writes | writes for Deployments |", "|---|" + strings.Repeat("---:|", 5)}
	for _, ours := range pools {
		for _, theirs := range deployments {
			if ours.name == theirs.name {
				lines = append(lines, fmt.Sprintf("| %s | %.1f | %.1f | %.2f | %d | %d |", ours.name,
					ours.took.Seconds(), theirs.took.Seconds(), ours.took.Seconds()/theirs.took.Seconds(), len(ours.writes), len(theirs.writes)))
			}
		}
	}
	return strings.Join(lines, "\n")
}
