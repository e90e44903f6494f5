package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/workpulling/workpulling/sidecar/intake"
)

const problemsIntro = `# Problems

Generated from the code by ` + "`make docs`" + `. Every error of the intake is a problem (RFC 9457, ` + "`application/problem+json`" + `), including that of one job
in a batch or stream:

| member | |
|---|---|
| ` + "`type`" + ` | ` + "`" + intake.ProblemBase + "`" + ` followed by a type below. Programs should compare it, because its meaning never changes. It is not a web page |
| ` + "`status`" + `, ` + "`title`" + `, ` + "`detail`" + ` | for people; the texts may change |
| ` + "`instance`" + ` | the job's path if it is stored, or an id to search the log for |
| ` + "`id`, `sequence`" + ` | the job, if it is stored and the request waited for it |
| ` + "`retryAfterSeconds`" + ` | what the header ` + "`Retry-After`" + ` says, for one job of many |

Invalid HTTP, such as a broken request line or headers over 64 KiB, gets a plain-text answer.

| type | status | title and meaning |
|---|---|---|
`

// problemsPage has a row for every kind of problem. Kinds that share a status and a title get a section.
func problemsPage() string {
	heading := func(k intake.Kind) string { return fmt.Sprintf("%d: %s", k.Status, k.Title) }
	sections := map[string][]string{}
	for _, k := range intake.Problems() {
		sections[heading(k)] = append(sections[heading(k)], fmt.Sprintf("| %#q | %s |\n", k.Slug, cell(k.Help)))
	}
	var page strings.Builder
	page.WriteString(problemsIntro)
	for _, k := range intake.Problems() {
		if len(sections[heading(k)]) == 1 {
			fmt.Fprintf(&page, "| `%s` | %d | **%s.** %s |\n", k.Slug, k.Status, cell(k.Title), cell(k.Help))
			delete(sections, heading(k))
		}
	}
	for _, title := range slices.Sorted(maps.Keys(sections)) {
		fmt.Fprintf(&page, "\n## %s\n\n| type | meaning |\n|---|---|\n%s", title, strings.Join(sections[title], ""))
	}
	return page.String()
}
