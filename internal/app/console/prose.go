package console

import (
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

// proseOf returns a diagnosis as a sentence that links to its job and to the page of its action.
func proseOf(flow string, d client.Diagnosis) []span {
	d.Cause = jobtext.Warning(d.Cause)
	spans := spansOf(d.Cause)
	quoted := strings.Join(strings.Fields(strconv.Quote(d.Job)), " ") // a cause has single spaces
	if before, after, found := strings.Cut(d.Cause, quoted); found && d.Job != "" {
		spans = []span{{Text: before}, {Text: quoted, Link: link(flow, "job", "id", d.Job)}, {Text: after}}
	}
	if d.Remedy != "" {
		spans = append(spans, spansOf("; "+d.Remedy)...)
	}
	spans = append(spans, span{Text: "."})
	if next := actionLink(flow, d); next.Link != "" {
		spans = append(spans, span{Text: " "}, next)
	}
	return spans
}

// actionLink links to the page on which a person can follow a remedy.
func actionLink(flow string, d client.Diagnosis) span {
	allDeadLetters := d.Action == client.Action{Verb: flowstate.VerbList, State: "dead-lettered"} && d.Key == ""
	switch {
	case allDeadLetters:
		return span{Text: "Show the dead letters", Link: link(flow, "dead-letters")}
	case d.Action.Verb == flowstate.VerbList:
		return span{Text: "Show these jobs", Link: link(flow, "jobs", "state", d.Action.State, "type", d.Action.Type, "key", d.Key)}
	case d.Action.Verb == flowstate.VerbResume:
		return span{Text: "Show the Resume button", Link: link(flow, "")}
	}
	return span{}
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
