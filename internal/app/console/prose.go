package console

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/jobtext"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
)

// span is a part of a sentence: plain text, code, or a link.
type span struct {
	Text, Link string
	Code       bool
}

// commandPages are the pages that do the work of a command in a remedy.
var commandPages = []struct{ command, text, page string }{
	{"jobs list", "the list of jobs", "jobs"},
	{"jobs retry", "Run now on the job's page", "jobs"},
	{"dead-letters list", "the list of dead letters", "dead-letters"},
	{"resume", "the Resume button", ""},
}

// proseOf returns a diagnosis as a sentence that links to the job and the pages that it names.
func proseOf(flow string, d client.Diagnosis) []span {
	d.Cause = jobtext.Warning(d.Cause)
	spans := spansOf(d.Cause)
	quoted := strings.Join(strings.Fields(strconv.Quote(d.Job)), " ") // a cause has single spaces
	if before, after, found := strings.Cut(d.Cause, quoted); found && d.Job != "" {
		spans = []span{{Text: before}, {Text: quoted, Link: link(flow, "job", "id", d.Job)}, {Text: after}}
	}
	if d.Remedy != "" {
		for _, s := range spansOf("; " + d.Remedy) {
			spans = append(spans, linkToPage(flow, d, s))
		}
	}
	return append(spans, span{Text: "."})
}

// bulkCommand matches a command for retrying jobs or held steps, and captures its verb, state and task.
var bulkCommand = regexp.MustCompile(`^workpulling jobs (list|retry|cancel) \S+ --state (retrying|held)(?: --type '([^']*)'(?: |$))?`)

// bulkLinks are by the verb and the state of a bulkCommand.
var bulkLinks = map[string]string{
	"list retrying": "the Retrying tab", "retry retrying": "its button Retry all", "cancel retrying": "its button Cancel all",
	"list held": "the Held tab", "retry held": "Release all on the Held tab", "cancel held": "Cancel all on the Held tab",
}

func linkToPage(flow string, d client.Diagnosis, s span) span {
	if match := bulkCommand.FindStringSubmatch(s.Text); s.Code && match != nil {
		verb, state, task := match[1], match[2], match[3]
		return span{Text: bulkLinks[verb+" "+state], Link: link(flow, "jobs", "state", state, "type", task, "key", d.Key)}
	}
	for _, p := range commandPages {
		if !s.Code || !strings.Contains(s.Text+" ", "workpulling "+p.command+" "+flow+" ") {
			continue
		}
		switch {
		case p.command == "jobs retry" && d.Job != "":
			return span{Text: p.text, Link: link(flow, "job", "id", d.Job)}
		case p.page == "jobs":
			return span{Text: p.text, Link: link(flow, p.page, "state", flowstate.JobState(d.Reason), "key", d.Key)}
		}
		return span{Text: p.text, Link: link(flow, p.page)}
	}
	return s
}

// spansOf makes code of the text between backquotes.
func spansOf(s string) (spans []span) {
	for {
		parts := strings.SplitN(s, "`", 3)
		if len(parts) < 3 {
			return append(spans, span{Text: s})
		}
		spans, s = append(spans, span{Text: parts[0]}, span{Text: parts[1], Code: true}), parts[2]
	}
}
