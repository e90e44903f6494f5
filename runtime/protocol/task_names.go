package protocol

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// maxSuggested is how many tasks a suggestion names.
const maxSuggested = 8

// Names returns the sorted names of the tasks, or nil for a nil table.
func (t *TaskTable) Names() (names []string) {
	for _, task := range t.All() {
		names = append(names, task.Name)
	}
	slices.Sort(names)
	return names
}

// Suggest returns a clause about a name that the table lacks: the tasks that resemble it, or else all.
func (t *TaskTable) Suggest(name string) string {
	names := t.Names()
	similar := slices.DeleteFunc(slices.Clone(names), func(other string) bool { return !namesResemble(name, other) })
	switch {
	case len(names) == 0:
		return "the workers have no tasks"
	case len(similar) > 0:
		return "you may mean " + listNames(similar, " or ")
	}
	return "the workers have " + listNames(names, ", ")
}

// namesResemble reports whether two names differ by a typo, a prefix or a suffix.
func namesResemble(a, b string) bool {
	a = strings.ToLower(a)
	b = strings.ToLower(b)
	shorter := min(len(a), len(b))
	contained := strings.Contains(a, b) || strings.Contains(b, a)
	return withinEdits(a, b, min(2, shorter/2)) || contained && shorter >= 3
}

// listNames escapes backquotes too, because they mark commands in a remedy.
func listNames(names []string, separator string) string {
	var quoted []string
	for _, name := range names[:min(len(names), maxSuggested)] {
		quoted = append(quoted, strings.ReplaceAll(strconv.Quote(name), "`", `\x60`))
	}
	list := strings.Join(quoted, separator)
	if more := len(names) - len(quoted); more > 0 {
		list += fmt.Sprintf(" and %d more", more)
	}
	return list
}
