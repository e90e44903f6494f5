package history

import (
	"slices"
	"strconv"
	"strings"
)

// Output converts to and from protocol.Output, whose package imports this one.
type Output struct {
	ContentType string
	Body        []byte
	Size        int64
}

const (
	// marker starts the content type of a packed output. No handler can forge it, because every
	// release drops a handler's content type that has a control character.
	marker = "\x1fhistory "
	// maxContentTypeBytes is protocol.MaxContentTypeBytes.
	maxContentTypeBytes = 256
)

// Packed reports whether the output holds parts besides an answer.
func (o Output) Packed() bool { return strings.HasPrefix(o.ContentType, marker) }

// Pack stores the parts in an attempt's output, so that a queue needs no new format. The body has the
// answer, the log and the input. The content type has the length, size and loss of each, and then
// the answer's own type if that fits.
func Pack(answer Output, parts Parts) Output {
	if !parts.Log.Exists() && !parts.Input.Exists() {
		return answer
	}
	head := append(make([]byte, 0, maxContentTypeBytes), marker...)
	for _, p := range []Part{{Data: answer.Body, Size: answer.Size}, parts.Log, parts.Input} {
		length := int64(len(p.Data))
		for _, n := range []int64{length, max(p.Size, length), int64(p.Loss)} {
			head = append(strconv.AppendInt(head, n, 10), ' ')
		}
	}
	if len(head)+len(answer.ContentType) <= maxContentTypeBytes {
		head = append(head, answer.ContentType...)
	}
	body := slices.Concat(answer.Body, parts.Log.Data, parts.Input.Data)
	return Output{ContentType: string(head), Body: body, Size: int64(len(body))}
}

// Split is the inverse of Pack. It trusts no length, because a queue may have cut the body and an
// export may have been edited. Of a malformed output it returns nothing, since any byte may be input.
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
