package workpulling

import (
	"encoding/json"
	"fmt"
	"math"
	"testing"
)

type account struct {
	Account int `json:"account,omitempty"`
}

type booking struct {
	account
	Cents  int
	Secret string `json:"-"`
}

func TestDeclarations(t *testing.T) {
	per := func(name string) TaskOptions { return TaskOptions{Concurrency: 1, Per: name} }
	book := func(o TaskOptions) func() { return func() { NewTask("book", echo[booking], o) } }
	failed := NewTask[booking, booking]("failed", nil)
	withFailure := NewTask("book", echo[booking], TaskOptions{OnFailure: failed})
	for name, c := range map[string]struct {
		define    func()
		wantPanic string
	}{
		"an embedded field":      {book(per("account")), ""},
		"a field without a tag":  {book(per("Cents")), ""},
		"a pointer":              {func() { NewTask("book", echo[*booking], per("account")) }, ""},
		"a map":                  {func() { NewTask("book", echo[map[string]int], per("account")) }, ""},
		"raw JSON":               {func() { NewTask("book", echo[json.RawMessage], per("account")) }, ""},
		"the Go name of a field": {book(per("Account")), "no such member"},
		"an omitted field":       {book(per("Secret")), "no such member"},
		"no object":              {func() { NewTask("book", echo[int], per("account")) }, "no such member"},
		"per alone":              {book(TaskOptions{Per: "account"}), "per without a concurrency"},
		"a negative concurrency": {book(TaskOptions{Concurrency: -1}), "use a positive number"},
		"a bad rate":             {book(TaskOptions{Rate: "fast"}), `the Rate "fast"`},

		"a failure task for a pointer":   {book(TaskOptions{OnFailure: NewTask("failed", echo[*booking])}), ""},
		"a failure task for any input":   {book(TaskOptions{OnFailure: NewTask("failed", echo[json.RawMessage])}), ""},
		"a failure task of another type": {book(TaskOptions{OnFailure: NewTask("failed", echo[account])}), "let it take workpulling.booking"},
		"an undefined failure task":      {book(TaskOptions{OnFailure: Task[booking, int]{}}), "not defined yet"},
		"its own failure task":           {book(TaskOptions{OnFailure: withFailure}), "its own failure task"},
		"a failure task with WithFunc":   {func() { Tasks(withFailure, failed.WithFunc(echo)) }, ""},
		"a failure task left out":        {func() { Tasks(withFailure) }, "pass that to Tasks too"},
	} {
		t.Run(name, func(t *testing.T) {
			defer func() {
				if cause := recover(); c.wantPanic == "" {
					equal(t, cause, nil)
				} else {
					contains(t, fmt.Sprint(cause), c.wantPanic)
				}
			}()
			c.define()
		})
	}
}

// rates are 0 for a text that is refused.
var rates = map[string]float64{
	"2/s": 2, "0.5/sec": 0.5, "3/second": 3, "120/m": 2, "30/min": 0.5, "60/minute": 1, "7200/h": 2, "900/hour": 0.25, "86400/d": 1, "43200/day": 0.5,
	"": 0, "2": 0, "/s": 0, "0/s": 0, "-1/s": 0, "2/w": 0, "2/S": 0, "1e3/s": 0, "NaN/s": 0, "2 / s": 0, "2/s\n": 0, "2/5s": 0,
}

func TestParseRate(t *testing.T) {
	for text, want := range rates {
		if got, ok := parseRate(text); got != want || ok != (want > 0) {
			t.Errorf("%q: got %v and %v, want %v", text, got, ok, want)
		}
	}
}

func FuzzParseRate(f *testing.F) {
	for text := range rates {
		f.Add(text)
	}
	f.Add(fmt.Sprintf("%.0f0/s", math.MaxFloat64))
	f.Fuzz(func(t *testing.T, text string) {
		if _, ok := parseRate(text); ok {
			task, err := declare[int]("a", TaskOptions{Rate: text})
			if err != nil || !task.Limited() {
				t.Errorf("%q gives %+v and %v", text, task, err)
			}
		}
	})
}
