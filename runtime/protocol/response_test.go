package protocol

import "testing"

func TestHandlersOwnText(t *testing.T) {
	for reason, want := range map[string]string{
		"the handler answered 500; response: ValueError: no card":                   "ValueError: no card",
		"the worker's drain cut the job off: the handler answered 500; response: x": "the worker's drain cut the job off: x",
		"the handler answered 422; response: the handler answered 500; response: x": "the handler answered 500; response: x",
		"the handler answered 500": "the handler answered 500",
		"no such account":          "no such account",
	} {
		if got := HandlersOwnText(reason); got != want {
			t.Errorf("%q gives %q, want %q", reason, got, want)
		}
	}
}
