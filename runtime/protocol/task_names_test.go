package protocol

import (
	"strings"
	"testing"
)

func TestSuggestNamesTheNearestTasksOrElseAll(t *testing.T) {
	for _, c := range []struct{ tasks, name, want string }{
		{"book send_report", "report", `you may mean "send_report"`},
		{"book locate", "loacte", `you may mean "locate"`},
		{"shop.Mail mails x", "mail", `you may mean "mails" or "shop.Mail"`},
		{"locate book", "o", `the workers have "book", "locate"`},
		{"a b c d e f g h i j", "report", `the workers have "a", "b", "c", "d", "e", "f", "g", "h" and 2 more`},
		{"`rm`", "report", `the workers have "\x60rm\x60"`},
		{"", "report", "the workers have no tasks"},
	} {
		var table TaskTable
		for name := range strings.FieldsSeq(c.tasks) {
			table.Tasks = append(table.Tasks, Task{Name: name})
		}
		if got := table.Suggest(c.name); got != c.want {
			t.Errorf("%s among %s: got %s, want %s", c.name, c.tasks, got, c.want)
		}
	}
}
