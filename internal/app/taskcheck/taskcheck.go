// Package taskcheck compares a job with what its task's workers have announced, before the CLI or the
// console submits it.
//
// Invariants:
//   - A job is refused only if no announced worker would take it.
//   - Only a name that no parameter reads is changed. A flow recognises a repeated job by its bytes,
//     so another change could run it again.
package taskcheck

import (
	"bytes"
	"encoding/json/jsontext"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/workpulling/workpulling/internal/base/textenc"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// Task checks the payloads of one task. The zero value takes any payload.
type Task struct{ declared protocol.Task }

// Find returns an error if it is certain that no worker has the task. The table may be nil.
func Find(table *protocol.TaskTable, name string) (Task, error) {
	if table.Lacks(name) {
		return Task{}, fmt.Errorf("no worker has the task %.100q; %s", name, table.Suggest(name))
	}
	for _, task := range table.All() {
		// With Others, some handler or wrapper may take what the task's parameters would refuse.
		if task.Name == name && !table.Others {
			return Task{task}, nil
		}
	}
	return Task{}, nil
}

// Fit returns a payload whose names the task takes, or an error that lists the task's parameters. It
// renames the members that differ from a parameter only in case, spaces, _ and -. It does so for a task
// that takes any name too, which would otherwise use a default in place of such a member.
// A payload that is not a JSON object is left to the worker.
func (t Task) Fit(payload []byte) ([]byte, error) {
	if t.declared.Parameters == nil {
		return payload, nil
	}
	members, isObject := membersOf(payload)
	if !isObject {
		return payload, nil
	}
	var renamed []byte
	var copied int
	names := t.declared.Parameters.Names()
	for i, m := range members {
		if t.readsAny(m.name, names) {
			continue
		}
		name, found := t.resembling(m.name)
		if !found || slices.ContainsFunc(members, func(other member) bool { return t.reads(other.name, name) }) {
			continue
		}
		members[i].name = name
		renamed, _ = jsontext.AppendQuote(append(renamed, payload[copied:m.start]...), name) // a table's names are UTF-8
		copied = m.end
	}
	if faults := t.faults(members, names); len(faults) > 0 {
		return nil, fmt.Errorf("task %q %s; it takes %s",
			t.declared.Name, textenc.Shorten(strings.Join(faults, ", and ")), Describe(t.declared.Parameters))
	}
	if renamed == nil {
		return payload, nil
	}
	return append(renamed, payload[copied:]...), nil
}

// faults says why the task does not take the members under their present names.
func (t Task) faults(members []member, parameters []string) (faults []string) {
	p := t.declared.Parameters
	for _, name := range p.Required {
		if !slices.ContainsFunc(members, func(m member) bool { return t.reads(m.name, name) }) {
			faults = append(faults, fmt.Sprintf("needs %.100q", name))
		}
	}
	for _, m := range members {
		if !p.Others && !t.readsAny(m.name, parameters) {
			faults = append(faults, fmt.Sprintf("has no parameter for %.100q", m.name))
		}
	}
	return faults
}

// reads reports whether a worker takes a member for a parameter. The producer finds Per only by its exact name.
func (t Task) reads(member, parameter string) bool {
	ignoresCase := t.declared.Parameters.AnyCase && parameter != t.declared.Per
	if ignoresCase {
		return strings.EqualFold(member, parameter)
	}
	return member == parameter
}

func (t Task) readsAny(member string, parameters []string) bool {
	return slices.ContainsFunc(parameters, func(parameter string) bool { return t.reads(member, parameter) })
}

// resembling returns the parameter that a name stands for, if there is exactly one.
func (t Task) resembling(name string) (parameter string, found bool) {
	name = fold(name)
	similar := slices.DeleteFunc(t.declared.Parameters.Names(), func(other string) bool { return fold(other) != name })
	if len(similar) != 1 {
		return "", false
	}
	return similar[0], true
}

func fold(name string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsSpace(r) || r == '_' || r == '-' {
			return -1
		}
		return unicode.ToLower(r)
	}, name)
}

// Describe lists parameters for people, as in `"to", "subject" (optional)`.
func Describe(p *protocol.Parameters) string {
	var parts []string
	for _, name := range p.Required {
		parts = append(parts, strconv.Quote(name))
	}
	for _, name := range p.Optional {
		parts = append(parts, strconv.Quote(name)+" (optional)")
	}
	if p.Others {
		parts = append(parts, "any other name")
	}
	if len(parts) == 0 {
		return "no arguments"
	}
	return strings.Join(parts, ", ")
}

// member is a name in a payload, which has its JSON from start to end.
type member struct {
	name       string
	start, end int
}

// membersOf returns the top-level names of a JSON object. The SDKs take an empty payload for {}.
func membersOf(payload []byte) (members []member, isObject bool) {
	text := bytes.TrimPrefix(payload, []byte(textenc.BOM))
	decoder := jsontext.NewDecoder(bytes.NewBuffer(text), jsontext.AllowDuplicateNames(true))
	if token, err := decoder.ReadToken(); err != nil || token.Kind() != '{' {
		return nil, len(text) == 0
	}
	for decoder.PeekKind() != '}' {
		quoted, err := decoder.ReadValue()
		if err != nil {
			return nil, false
		}
		name, _ := jsontext.AppendUnquote(nil, quoted) // the decoder has checked it
		end := len(payload) - len(text) + int(decoder.InputOffset())
		members = append(members, member{string(name), end - len(quoted), end})
		if decoder.SkipValue() != nil {
			return nil, false
		}
	}
	return members, true
}
