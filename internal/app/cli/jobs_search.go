package cli

import (
	"cmp"
	"errors"
	"fmt"
	"math"

	"github.com/spf13/cobra"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/runtime/jobjson"
)

// searchJobs is jobs list --contains. It also prints what it has found before an error or an interrupt.
func searchJobs(cmd *cobra.Command, flow *client.Flow, text string, filter client.JobFilter, pages paging, out output) error {
	found, err := collectMatches(cmd, flow, text, filter, pages)
	if cmd.Context().Err() != nil {
		err = interruptedError{cmd.Context().Err()}
	}
	if started := found.Next != pages.after; err != nil && !started {
		return err
	}
	if out.format != "" {
		err = errors.Join(err, out.print(cmd.OutOrStdout(), found))
	} else {
		_, writeErr := fmt.Fprint(cmd.OutOrStdout(), listJobs(found.Items))
		err = errors.Join(err, writeErr)
	}
	remarks := []string{searchProgress(found) + ".", found.Unsearched.String()}
	if found.Incomplete {
		remarks = append(remarks, jobjson.IncompleteList)
	}
	if found.Next != 0 {
		remarks = append(remarks, fmt.Sprintf("Older jobs were not searched. To continue, add --after %d.", found.Next))
	}
	for _, remark := range remarks {
		fmt.Fprint(cmd.ErrOrStderr(), unlessZero("%s\n", remark))
	}
	return err
}

// collectMatches joins the steps of a search.
func collectMatches(cmd *cobra.Command, flow *client.Flow, text string, filter client.JobFilter, pages paging) (client.SearchPage, error) {
	line := newProgressLine(cmd)
	defer line.clear()
	limit := cmp.Or(max(pages.limit, 0), math.MaxInt)
	found := client.SearchPage{Items: []client.Job{}, Next: pages.after}
	for {
		step, err := flow.Search(cmd.Context(), text, filter, found.Next, limit-len(found.Items))
		if err != nil {
			return found, err
		}
		found.Items = append(found.Items, step.Items...)
		found.Next = step.Next
		found.Searched += step.Searched
		found.Reached = cmp.Or(step.Reached, found.Reached)
		found.Unsearched.Add(step.Unsearched)
		found.Incomplete = step.Incomplete
		if found.Next == 0 || len(found.Items) >= limit {
			return found, nil
		}
		line.show(searchProgress(found))
	}
}

func searchProgress(found client.SearchPage) string {
	return fmt.Sprintf("Found %d in %s", len(found.Items), plural(found.Searched, "job")) + unlessZero(", back to %s ago", age(found.Reached))
}
