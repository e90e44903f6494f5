package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/jobtext"
)

func deadLettersCommand() *cobra.Command {
	target := &targetFlags{}
	redrive := &cobra.Command{
		Use: "redrive FLOW [ID...]", Short: "Give dead letters new attempts",
		Example: `  # See what would run again, then redrive it
  workpulling dead-letters redrive orders --reason timeout --since 2h --dry-run
  workpulling dead-letters redrive orders --reason timeout --since 2h

  # One customer's, or one task's
  workpulling dead-letters redrive orders --key acme
  workpulling dead-letters redrive orders --type send_mail

  workpulling dead-letters redrive orders --all --note 'fixed in 1.4.2'`,
	}
	drop := &cobra.Command{
		Use: "drop FLOW [ID...]", Short: "Delete dead letters permanently, with their logs",
		Example: `  workpulling dead-letters drop orders order-17

  # In a script: those older than a week
  workpulling dead-letters drop orders --before 7d --yes`,
	}
	(&decision{verb: "redrive", done: "Redrove", apply: (*client.Flow).Redrive}).bind(redrive, target)
	(&decision{verb: "drop", done: "Dropped", apply: (*client.Flow).Drop, confirm: &confirmation{}}).bind(drop, target)
	cmd := group(&cobra.Command{
		Use: "dead-letters", Aliases: []string{"dead-letter", "dl"}, Short: "See why jobs failed, and redrive or drop them",
	}, listDeadLettersCommand(target), advisingAdmin(redrive), advisingAdmin(drop))
	target.addForFlows(cmd)
	return cmd
}

// addDeadLetterFilter registers the filters. It returns a function that checks and completes them.
func addDeadLetterFilter(cmd *cobra.Command, filter *client.DeadLetterFilter) (check func(*client.Flow) error) {
	flags := cmd.Flags()
	flags.StringVar(&filter.Reason, "reason", "", "only dead letters whose reason contains this text")
	flags.StringVar(&filter.Group, "group", "", "only the group that dead-letters list shows with this `reason`")
	flags.StringVar(&filter.IDPrefix, "id-prefix", "", "only jobs whose full id starts with this text")
	flags.StringVar(&filter.Key, "key", "", "only jobs with this key")
	flags.StringVar(&filter.Type, "type", "", "only jobs "+typeUsage)
	flags.Var(pastTime{&filter.From}, "since", "only dead letters that failed since this time, or within this duration")
	flags.Var(pastTime{&filter.To}, "before", "only dead letters that failed before this time, or longer ago than this duration")
	return func(flow *client.Flow) error {
		if err := refuseEmpty(cmd, "reason", "group", "id-prefix", "key", "type"); err != nil {
			return err
		}
		if strings.Contains(filter.Reason, "*") {
			fmt.Fprintln(cmd.ErrOrStderr(), "--reason takes * literally. To select a listed group, use --group.")
		}
		return resolveGroup(cmd.Context(), filter, flow.DeadLetters)
	}
}

func listDeadLettersCommand(target *targetFlags) *cobra.Command {
	var filter client.DeadLetterFilter
	var pages paging
	var out output
	cmd := &cobra.Command{
		Use: "list FLOW", Aliases: []string{"ls"}, Short: "List dead letters, grouped by reason", Args: usageArgs(cobra.ExactArgs(1)),
		Example: `  workpulling dead-letters list orders

  # The jobs of one group
  workpulling dead-letters list orders --group 'LookupError: no customer *' --jobs`,
	}
	checkFilter := addDeadLetterFilter(cmd, &filter)
	each := cmd.Flags().Bool("jobs", false, "list each job instead of the groups; --limit and --after imply it")
	pages.add(cmd)
	out.add(cmd)
	cmd.RunE = target.withFlow(func(cmd *cobra.Command, flow *client.Flow, _ []string) error {
		if err := checkFilter(flow); err != nil {
			return err
		}
		if *each || cmd.Flags().Changed("limit") || cmd.Flags().Changed("after") {
			sequenceOf := func(letter client.DeadLetter) int64 { return letter.Sequence }
			page, texts, err := collectWithArguments(cmd.Context(), flow, out, pages, filter, flow.DeadLetters, sequenceOf)
			if err != nil {
				return err
			}
			return printPage(cmd, out, page, "dead letters", func(letters []client.DeadLetter) table { return listDeadLetters(letters, texts) })
		}
		groups, err := findGroups(cmd.Context(), flow, []client.DeadLetterFilter{filter})
		if err != nil {
			return err
		}
		return printPage(cmd, out, client.Page[client.DeadLetterBreakdown]{Items: groups}, "dead letters", listGroups)
	})
	return cmd
}

func listDeadLetters(letters []client.DeadLetter, arguments map[int64]string) table {
	t := table{{"ID", "FAILED", "ATTEMPTS", "REASON", "TYPE", "ARGUMENTS"}}
	for _, letter := range letters {
		t.add(letter.ID, age(letter.Since)+" ago", fmt.Sprint(letter.Attempts), jobtext.Failure(letter.Reason), letter.Type, arguments[letter.Sequence])
	}
	return t.compact()
}

// decision is the command redrive or drop.
type decision struct {
	verb, done string
	apply      func(*client.Flow, context.Context, client.DeadLetterFilter, string) (int, error)
	confirm    *confirmation // nil if the command loses nothing

	filter client.DeadLetterFilter
	flags  bulkFlags
}

// decisionReport is what a decision matched and did.
type decisionReport struct {
	Groups  []client.DeadLetterBreakdown `json:"groups"`
	Matched int                          `json:"matched"`
	Done    int                          `json:"done"`
	DryRun  bool                         `json:"dryRun,omitempty"`
}

func (d *decision) bind(cmd *cobra.Command, target *targetFlags) {
	checkFilter := addDeadLetterFilter(cmd, &d.filter)
	d.flags.add(cmd, "dead letters")
	if d.confirm != nil {
		d.confirm.add(cmd)
	} else {
		cmd.Flags().BoolP("yes", "y", false, "accepted as in drop; this command never asks")
	}
	cmd.Args = usageArgs(cobra.MinimumNArgs(1))
	cmd.RunE = target.withFlow(func(cmd *cobra.Command, flow *client.Flow, args []string) error {
		ids := distinct(args[1:])
		if err := cmp.Or(checkFilter(flow), d.flags.checkSelection(ids, d.filter != client.DeadLetterFilter{}, "filters such as --reason")); err != nil {
			return err
		}
		var filters []client.DeadLetterFilter
		for _, id := range ids {
			filters = append(filters, client.DeadLetterFilter{ID: id})
		}
		if len(ids) == 0 {
			filters = append(filters, d.filter)
		}
		return d.run(cmd, flow, args[0], filters)
	})
}

func (d *decision) run(cmd *cobra.Command, flow *client.Flow, name string, filters []client.DeadLetterFilter) error {
	groups, err := findGroups(cmd.Context(), flow, filters)
	if err != nil {
		return err
	}
	report, out := decisionReport{Groups: groups, DryRun: d.flags.dryRun}, cmd.OutOrStdout()
	var newest time.Time
	for _, g := range groups {
		if report.Matched += g.Count; g.Latest.Since.After(newest) {
			newest = g.Latest.Since
		}
	}
	matched, text := plural(report.Matched, "dead letter"), listGroups(groups).String()
	switch {
	case report.Matched == 0:
		return d.flags.output.printOr(out, report, "No dead letter matches.\n")
	case d.flags.dryRun:
		return d.flags.output.printOr(out, report, paragraphs(text, fmt.Sprintf("Would %s %s.\n", d.verb, matched)))
	case d.confirm != nil && !d.confirm.yes:
		fmt.Fprintln(cmd.ErrOrStderr(), text)
		if err := d.confirm.ask(cmd, fmt.Sprintf("Permanently %s %s of flow %s?", d.verb, matched, name)); err != nil {
			return err
		}
		text = ""
	}
	for _, filter := range filters {
		if filter.ID == "" { // a job that has failed since was not shown
			filter.To = newest.Add(time.Nanosecond)
		}
		n, failure := d.apply(flow, cmd.Context(), filter, *d.flags.note)
		report.Done, err = report.Done+n, errors.Join(err, failure)
	}
	if err != nil && report.Done == 0 {
		return err
	}
	return errors.Join(err, d.flags.output.printOr(out, report, paragraphs(text, fmt.Sprintf("%s %s.\n", d.done, plural(report.Done, "dead letter")))))
}
