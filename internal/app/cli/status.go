package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/jobtext"
	"github.com/workpulling/workpulling/internal/app/overview"
	"github.com/workpulling/workpulling/internal/app/terminal"
	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/runtime/jobjson"
)

// rateWindow is the time over which --watch averages rates.
const rateWindow = 30 * time.Second

// flowStatus is what status prints about one flow.
type flowStatus struct {
	client.Status
	Rates *client.Rates `json:"rates,omitempty"`
	// BlockedBy says what holds back the oldest blocked job.
	BlockedBy string `json:"blockedBy,omitempty"`
	// retrying has the exception of a retrying job, which most diagnoses omit.
	retrying string
}

// statusView reads and shows the status of one flow or of all.
type statusView struct {
	target   targetFlags
	output   output
	watch    bool
	interval time.Duration

	samples []client.Status // of the rate window, oldest first
}

func statusCommand() *cobra.Command {
	v := &statusView{}
	cmd := &cobra.Command{
		Use:   "status [FLOW]",
		Short: "Show how flows are doing, and why jobs are not moving",
		Long: `Status shows a flow's jobs, rates, pools, workers and sources, and says in one sentence what is
wrong and what to do. Without FLOW it lists all flows.`,
		Example: `  # All flows of a namespace
  workpulling status -n shop

  # Watch one flow's workers and rates
  workpulling status orders --watch

  # A flow of "workpulling run", for a script
  workpulling status orders --data workpulling-data -o json`,
		Args:              usageArgs(cobra.MaximumNArgs(1)),
		ValidArgsFunction: completeFirst(v.target.flowNames),
		RunE:              v.run,
	}
	v.target.add(cmd)
	v.output.add(cmd)
	cmd.Flags().BoolVarP(&v.watch, "watch", "w", false, "refresh until Ctrl-C")
	durationVar(cmd.Flags(), &v.interval, "interval", time.Second, "time between refreshes; without --watch, the time over which rates are measured (0 skips them)")
	return cmd
}

func (v *statusView) run(cmd *cobra.Command, args []string) error {
	if v.interval < 0 || v.watch && v.interval == 0 {
		return usagef("--interval %s is too short", v.interval)
	}
	c, err := v.target.connect()
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, out := cmd.Context(), cmd.OutOrStdout()
	if len(args) == 0 {
		return v.repeat(cmd, func() error { return v.showAll(cmd, c) })
	}
	flow := c.Flow(args[0])
	return v.repeat(cmd, func() error {
		status, err := v.sample(ctx, flow)
		if err == nil && !v.watch && status.Live != nil && v.interval > 0 && backoff.Sleep(ctx, v.interval) {
			status, err = v.sample(ctx, flow)
		}
		if err != nil {
			return err
		}
		if status.Live != nil && status.Counts != nil && status.Counts.Blocked > 0 {
			status.BlockedBy = oldestBlockedBy(ctx, flow)
		}
		if status.Live != nil && status.Diagnosis.Health != client.HealthOK && v.output.format == "" {
			status.retrying = recentFailure(ctx, flow, status.Diagnosis.Key)
		}
		lines := []string{v.diagnosis(cmd, status.Diagnosis)}
		for _, d := range status.OtherProblems {
			lines = append(lines, v.diagnosis(cmd, d))
		}
		return v.show(out, status, describeFlow(status, strings.Join(lines, "")))
	})
}

// oldestBlockedBy returns "" if the jobs cannot be listed, because the rest of the status still holds.
func oldestBlockedBy(ctx context.Context, flow *client.Flow) string {
	page, err := flow.Jobs(ctx, client.JobFilter{State: "blocked"}, 0, 1)
	if err != nil || len(page.Items) == 0 {
		return ""
	}
	return page.Items[0].BlockedBy
}

// recentFailure returns the latest failure among the first retrying jobs, of one key unless that is empty.
func recentFailure(ctx context.Context, flow *client.Flow, key string) string {
	const compared = 50
	page, err := flow.Jobs(ctx, client.JobFilter{State: jobjson.StateRetrying, Key: key}, 0, compared)
	if err != nil || len(page.Items) == 0 {
		return ""
	}
	job := slices.MaxFunc(page.Items, func(a, b client.Job) int { return a.LastFailure.At.Compare(b.LastFailure.At) })
	return jobtext.Failure(job.LastFailure.Reason) + " (job " + job.ID + ")"
}

// repeat calls show once, or with --watch until the command is interrupted. A watch outlasts an
// outage, unless it starts during one.
func (v *statusView) repeat(cmd *cobra.Command, show func() error) error {
	if err := show(); err != nil || !v.watch {
		return err
	}
	for backoff.Sleep(cmd.Context(), v.interval) {
		switch err := show(); {
		case err == nil || cmd.Context().Err() != nil:
		case errors.Is(err, client.ErrUnavailable):
			redraw(cmd.ErrOrStderr(), "Disconnected, and trying again: "+terminal.Line(err.Error())+"\n")
		default:
			return err
		}
	}
	return nil
}

// sample reads the status, with the rates since the oldest comparable sample of the rate window.
func (v *statusView) sample(ctx context.Context, flow *client.Flow) (flowStatus, error) {
	now, err := flow.Status(ctx)
	if err != nil {
		return flowStatus{}, err
	}
	status := flowStatus{Status: now}
	for ; len(v.samples) > 0; v.samples = v.samples[1:] {
		rates, ok := now.RatesSince(v.samples[0])
		if ok && (len(v.samples) == 1 || now.Time.Sub(v.samples[0].Time) <= rateWindow) {
			status.Rates = &rates
			break
		}
	}
	v.samples = append(v.samples, now)
	return status, nil
}

func (v *statusView) showAll(cmd *cobra.Command, c *client.Client) error {
	flows, err := overview.Flows(cmd.Context(), c)
	if err != nil {
		return err
	}
	blocks := []string{listFlows(flows).String()}
	if len(flows) == 0 {
		blocks[0] = "This namespace has no flows; -n selects another.\n"
	}
	for _, flow := range flows {
		if flow.Diagnosis.Health == client.HealthOK {
			continue
		}
		var lines strings.Builder
		for _, d := range append([]client.Diagnosis{flow.Diagnosis}, flow.OtherProblems...) {
			lines.WriteString(terminal.Line(flow.Name) + ": " + v.diagnosis(cmd, d))
		}
		blocks = append(blocks, lines.String())
	}
	return v.show(cmd.OutOrStdout(), client.Page[client.Status]{Items: flows}, paragraphs(blocks...))
}

func (v *statusView) diagnosis(cmd *cobra.Command, d client.Diagnosis) string {
	return inHealthColor(cmd.OutOrStdout(), d.Health, string(d.Health)+":") + " " + v.target.hint(cmd, jobtext.Warning(d.String())) + "\n"
}

func (v *statusView) show(out io.Writer, value any, text string) error {
	switch {
	case !v.watch:
		return v.output.printOr(out, value, text)
	case v.output.format != "":
		return v.output.printNext(out, value)
	}
	redraw(out, text)
	return nil
}

// redraw replaces a terminal's content with as much of text as fits. Elsewhere it appends the text.
func redraw(out io.Writer, text string) {
	text = paragraphs(time.Now().Format(time.TimeOnly)+"\n", text)
	if file, ok := out.(*os.File); ok && os.Getenv("TERM") != "dumb" {
		if width, height, err := term.GetSize(int(file.Fd())); err == nil && width > 0 {
			fmt.Fprint(out, "\x1b[H\x1b[J"+fitScreen(text, width, height))
			return
		}
	}
	fmt.Fprintln(out, text)
}

func fitScreen(text string, width, height int) string {
	var fitting strings.Builder
	for line := range strings.Lines(text) {
		if height -= 1 + max(utf8.RuneCountInString(line)-2, 0)/width; height < 2 {
			return fitting.String() + "…\n"
		}
		fitting.WriteString(line)
	}
	return fitting.String()
}
