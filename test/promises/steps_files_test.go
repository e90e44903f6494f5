package promises

import (
	"context"
	"encoding/csv"
	"fmt"
	"strings"

	"github.com/workpulling/workpulling/internal/app/cli/rows"
	"github.com/workpulling/workpulling/runtime/jobs"
)

// The CLI submits the rows of a CSV file as a batch of one task. Each of their values is a string.
var _ = addStep("submit a file", 2, func(ctx context.Context, w *world, s step) {
	records := [][]string{{perRegion, perAccount}}
	for _, o := range s.options {
		records = append(records, []string{o.region, strings.Trim(o.account, `"`)})
	}
	var file strings.Builder
	must(w.t, csv.NewWriter(&file).WriteAll(records))

	var calls []*call
	for row := range rows.CSV(strings.NewReader(file.String()), rows.Options{}) {
		must(w.t, row.Err)
		o := s.options[row.Position-1]
		o.task, o.unique = s.options[0].task, ""
		c := w.newCall(o)
		c.payload = row.Payload
		calls = append(calls, c)
	}
	name := fmt.Sprint("file-", calls[0].number)
	w.submit(ctx, "row of "+name, jobs.Request{Name: name}, calls...)
})
