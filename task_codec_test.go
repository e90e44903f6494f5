package workpulling

import (
	"errors"
	"testing"
)

func TestAnIntegerIsNeverRounded(t *testing.T) {
	type input struct {
		ID    int64 `json:"id,omitempty"`
		Extra any   `json:"extra,omitempty"`
	}
	for payload, rounds := range map[string]bool{
		`{"id":1234567890123456789}`:                             false,
		`{"extra":"1234567890123456789"}`:                        false,
		`{"extra":[9007199254740992,0.12345678901234568]}`:       false,
		`{"extra":1000000000000000000}`:                          false,
		`{"extra":9007199254740993}`:                             true,
		`{"extra":{"ids":[1,"a",null,-1234567890123456789]}}`:    true,
		`{"id":1234567890123456789,"extra":1234567890123456789}`: true,
	} {
		t.Run(payload, func(t *testing.T) {
			run := runTask(t, NewTask("echo", echo[input]), "echo", payload)
			_, err := decodeResult[input](Output{ContentType: jsonType, Body: []byte(payload)})
			equal(t, errors.Is(err, ErrNoResult), rounds)
			equal(t, run.Outcome == "rejected", rounds)
			if !rounds {
				equal(t, string(run.Output.Body), payload)
			}
		})
	}
}

func TestAStringThatIsNotUTF8IsRefused(t *testing.T) {
	task := NewTask("send", echo[mail])
	for text, want := range map[string]error{"caf\xe9": ErrInvalid, "caf\ufffd": nil, `\ufffd`: nil} {
		_, err := task.Job(mail{To: text})
		wantError(t, err, want)
	}
}
