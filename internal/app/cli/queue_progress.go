package cli

import (
	"cmp"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/workpulling/workpulling/internal/app/terminal"
	"github.com/workpulling/workpulling/runtime/backup"
	"github.com/workpulling/workpulling/runtime/queue"
)

const maxNamedJobs = 20

// progress counts the records of a snapshot and reports them.
type progress struct {
	progressLine
	action      string
	quiet       bool
	counts      backup.Counts
	nameDamaged int64 // how many damaged jobs are named; the counts include the rest
}

func newProgress(cmd *cobra.Command, action string) *progress {
	quiet, err := cmd.Flags().GetBool("quiet")
	must(err)
	return &progress{progressLine: *newProgressLine(cmd), action: action, quiet: quiet, nameDamaged: maxNamedJobs}
}

func (p *progress) track(s queue.Snapshot) queue.Snapshot {
	var first, records int64
	p.shown = p.now()
	s = p.counts.Track(s)
	s.Records = backup.Observe(s.Records, func(r *queue.Record) {
		first, records = cmp.Or(first, r.StoreSeq), records+1
		if r.Damaged() && p.counts.Damaged <= p.nameDamaged {
			p.println(fmt.Sprintf("Job %d (id %q) is damaged: it is a dead letter without a payload.", r.StoreSeq, r.MessageID))
		}
		if !p.quiet && p.due() {
			done := float64(r.StoreSeq-first+1) / float64(s.Cursor-first+1)
			p.print(fmt.Sprintf("%s: %d jobs (%.0f%%)", p.action, records, 100*done))
		}
	})
	outcomes := func() {
		if !p.quiet && p.due() {
			p.print(fmt.Sprintf("%s: %d results, %d callbacks", p.action, p.counts.Results, p.counts.Callbacks))
		}
	}
	s.Results = backup.Observe(s.Results, func(*queue.StoredResult) { outcomes() })
	s.Callbacks = backup.Observe(s.Callbacks, func(*queue.Callback) { outcomes() })
	return s
}

func (p *progress) println(text string) {
	p.clear()
	fmt.Fprintln(p.out, terminal.Line(text))
}

// finish prints the result with the counts if err is nil. It returns err.
func (p *progress) finish(result string, err error) error {
	p.clear()
	if err == nil {
		fmt.Fprintf(p.out, "%s: %s.\n", result, p.counts)
	}
	return err
}
