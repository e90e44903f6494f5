package protocol_test

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/workpulling/workpulling/runtime/protocol"
)

func TestBadTaskTablesAreRefusedWithTheCause(t *testing.T) {
	many := make([]string, protocol.MaxLimitedTasks+1)
	for i := range many {
		many[i] = fmt.Sprintf(`{"name":"t%d","concurrency":1}`, i)
	}
	for tasks, cause := range map[string]string{
		`{"name":""}`:                                "name of a task",
		`{"name":"a"},{"name":"a"}`:                  "listed twice",
		`{"name":"a","concurrency":-1}`:              "positive number",
		`{"name":"a","concurrency":1.5}`:             "concurrency",
		`{"name":"a","startsPerSecond":-1}`:          "positive number",
		`{"name":"a","per":"x","startsPerSecond":1}`: "per without a concurrency",
		`{"name":"a","onFailure":"a"}`:               "own failure task",
		strings.Join(many, ","):                      "a flow allows 255",
		strings.Repeat(" ", 64<<10):                  "64 KiB",
	} {
		_, err := protocol.ParseTaskTable([]byte(`{"tasks":[` + tasks + `]}`))
		if !errors.Is(err, protocol.ErrInvalid) || !strings.Contains(err.Error(), cause) {
			t.Errorf("%.60s: got %v, want %q", tasks, err, cause)
		}
	}
}

func FuzzTaskTable(f *testing.F) {
	f.Add([]byte(`{"tasks":[{"name":"a","concurrency":1,"per":"x","startsPerSecond":0.5,"onFailure":"b","later":1}],"others":true}`))
	f.Add([]byte(`{"tasks":[{"name":"a","parameters":{"required":["x"],"optional":[],"others":true,"anyCase":true}},{"name":"b","parameters":{}}]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		table, err := protocol.ParseTaskTable(text)
		if err != nil {
			return
		}
		if again, err := protocol.ParseTaskTable(table.JSON()); err != nil || !again.Equal(table) {
			t.Errorf("%+v reads back as %+v: %v", table, again, err)
		}
	})
}

func FuzzCanonical(f *testing.F) {
	f.Add([]byte(`{"b":[1.50,"\u0061"],"a":null}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		before := bytes.Clone(text)
		once := protocol.Canonical(text)
		if !bytes.Equal(text, before) || !bytes.Equal(protocol.Canonical(once), once) {
			t.Errorf("%q became %q, and its canonical form %q is not stable", before, text, once)
		}
	})
}

func FuzzParseApplied(f *testing.F) {
	for _, text := range []string{"", "none", "attempts,later", "concurrency,startsPerSecond,onFailure,attempts"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		applied := protocol.ParseApplied(text)
		if again := protocol.ParseApplied(applied.String()); again != applied || (applied == 0) != (text == "") {
			t.Errorf("%q is read as %b, and %q as %b", text, applied, applied, again)
		}
	})
}
