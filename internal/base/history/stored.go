package history

import (
	"strconv"
	"strings"
)

// Output converts to and from protocol.Output, whose package imports this one.
type Output struct {
	ContentType string
	Body        []byte
	Size        int64
}

// marker starts the content type of a packed output. No handler can forge it, because every release
// drops a handler's content type that has a control character.
const marker = "\x1fhistory "

// Split reads an attempt's output as releases 0.6 and 0.7 stored it. The body has the answer, the log and
// the input. The content type has the length, size and loss of each, and then the answer's own type.
//
// It trusts no length, because a queue may have cut the body and an export may have been edited. Of a
// malformed output it returns nothing, since any byte may be input.
func Split(stored Output) (answer Output, parts Parts) {
	head, packed := strings.CutPrefix(stored.ContentType, marker)
	if !packed {
		return stored, Parts{}
	}
	body := stored.Body
	var first Part
	for _, p := range []*Part{&first, &parts.Log, &parts.Input} {
		var length int64
		for _, n := range []*int64{&length, &p.Size, (*int64)(&p.Loss)} {
			word, rest, _ := strings.Cut(head, " ")
			value, err := strconv.ParseUint(word, 10, 63)
			if err != nil {
				return Output{}, Parts{}
			}
			*n = int64(value)
			head = rest
		}
		if length > int64(len(body)) {
			p.Loss = CutByQueue
			body = nil
		} else if length > 0 {
			p.Data = body[:length:length]
			body = body[length:]
		}
	}
	return Output{ContentType: head, Body: first.Data, Size: first.Size}, parts
}
