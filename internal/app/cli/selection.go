package cli

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/runtime/jobid"
	"github.com/workpulling/workpulling/runtime/jobjson"
)

// bulkFlags are those of a command that changes many jobs.
type bulkFlags struct {
	all, dryRun bool
	note        *string
	output      output
}

func (f *bulkFlags) add(cmd *cobra.Command, subject string) {
	cmd.Flags().BoolVar(&f.all, "all", false, "select all "+subject)
	f.addWithoutAll(cmd)
}

func (f *bulkFlags) addWithoutAll(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "show what is selected, and change nothing")
	f.note = noteFlag(cmd)
	f.output.add(cmd)
}

func noteFlag(cmd *cobra.Command) *string {
	return cmd.Flags().String("note", "", "why, for the flow's audit trail")
}

// checkSelection requires exactly one of ids, filters and --all.
func (f *bulkFlags) checkSelection(ids []string, filtered bool, filters string) error {
	if ways := slices.DeleteFunc([]bool{len(ids) > 0, filtered, f.all}, func(used bool) bool { return !used }); len(ways) != 1 {
		return usagef("select the jobs in one way: by ids, with %s, or with --all", filters)
	}
	if slices.Contains(ids, "") {
		return usagef("an id is empty")
	}
	return nil
}

// refuseEmpty keeps an unset variable in a script from widening a filter.
func refuseEmpty(cmd *cobra.Command, names ...string) error {
	for _, name := range names {
		if flag := cmd.Flag(name); flag.Changed && flag.Value.String() == "" {
			return usagef("--%s is empty; give it a value, or leave it out", name)
		}
	}
	return nil
}

func distinct(ids []string) []string { return slices.Compact(slices.Sorted(slices.Values(ids))) }

// paging selects a part of a list. Its zero value selects all of it.
type paging struct {
	after int64
	limit int
}

func (p *paging) add(cmd *cobra.Command) {
	cmd.Flags().IntVar(&p.limit, "limit", 100, "list at most this many; 0 lists all")
	cmd.Flags().Int64Var(&p.after, "after", 0, "continue a list where an earlier one ended")
}

// lister is client.Flow.Jobs or client.Flow.DeadLetters.
type lister[F, T any] func(ctx context.Context, filter F, after int64, limit int) (client.Page[T], error)

// eachPage visits the selected part of a list, and returns where the rest starts, or 0.
func eachPage[F, T any](ctx context.Context, p paging, filter F, list lister[F, T], visit func(client.Page[T])) (next int64, err error) {
	left := cmp.Or(max(p.limit, 0), math.MaxInt)
	for next = p.after; ; {
		page, err := list(ctx, filter, next, left)
		if err != nil {
			return 0, err
		}
		visit(page)
		if next, left = page.Next, left-len(page.Items); next == 0 || left <= 0 {
			return next, nil
		}
	}
}

func collect[F, T any](ctx context.Context, p paging, filter F, list lister[F, T]) (page client.Page[T], err error) {
	var parts [][]T // appending to one slice would copy a long list several times
	page.Next, err = eachPage(ctx, p, filter, list, func(part client.Page[T]) {
		parts = append(parts, part.Items)
		page.Incomplete = page.Incomplete || part.Incomplete
	})
	if page.Items = slices.Concat(parts...); page.Items == nil {
		page.Items = []T{} // JSON shows an empty list, not null
	}
	return page, err
}

// printPage prints a list. Remarks go to standard error, so that a pipe receives only the table.
func printPage[T any](cmd *cobra.Command, out output, page client.Page[T], noun string, rows func([]T) table) error {
	if page.Incomplete {
		defer fmt.Fprintln(cmd.ErrOrStderr(), jobjson.IncompleteList)
	}
	if out.format != "" {
		return out.print(cmd.OutOrStdout(), page)
	}
	_, err := fmt.Fprint(cmd.OutOrStdout(), rows(page.Items))
	if page.Next != 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), "More %s may follow: add --after %d, or --limit 0 for all.\n", noun, page.Next)
	} else if len(page.Items) == 0 {
		fmt.Fprintf(cmd.ErrOrStderr(), "No %s found.\n", noun)
		if prefix, _ := cmd.Flags().GetString("id-prefix"); prefix != "" && !strings.Contains(prefix, jobid.Separator) {
			fmt.Fprintln(cmd.ErrOrStderr(), "A full id starts with its submitter, as in --id-prefix 'SUBMITTER|ID'. The list without the flag shows the submitters.")
		}
	}
	return err
}
