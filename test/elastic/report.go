package main

import (
	"fmt"
	"strings"

	"github.com/workpulling/workpulling/internal/base/docgen"
)

// table returns the figures of all systems in Markdown. It fails if a system lost a job.
func (r *record) table() (string, error) {
	var text strings.Builder
	text.WriteString(r.Provenance)
	fmt.Fprintf(&text, "Every system completed all %d jobs, which are %s seconds of work.\n\n", len(r.Trace.Jobs), docgen.Number(r.Trace.work().Seconds()))
	text.WriteString("| System | Executions repeated | Work seconds wasted | Pod seconds | Wait p50 | Wait p99 | API writes | Pods evicted |\n")
	text.WriteString("|---|--:|--:|--:|--:|--:|--:|--:|\n")
	for _, h := range r.Systems {
		f, err := r.account(h)
		if err != nil {
			return "", err
		}
		fmt.Fprintf(&text, "| %s | %d | %s | %s | %.0f s | %.0f s | %s | %d |\n", h.System.Title, f.Repeated, docgen.Rounded(f.Wasted.Seconds()),
			docgen.Rounded(f.PodTime.Seconds()), f.WaitP50.Seconds(), f.WaitP99.Seconds(), docgen.Rounded(float64(f.Writes)), f.Evicted)
	}
	return text.String(), nil
}
