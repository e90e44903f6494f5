package handler

import (
	"encoding/json"
	"mime"
	"strings"
	"unicode"

	"github.com/workpulling/workpulling/internal/base/textenc"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// maxErrorBytes is how much of a failure's body is searched for its message.
const maxErrorBytes = 4 << 10

// excerpt returns the message in the body of a failure as one printable line: the first line of
// plain text, or the message member of a JSON object. Other bodies, such as HTML pages and the
// validation reports that repeat a whole request, yield "".
func excerpt(contentType string, body []byte) string {
	var message string
	switch media, _, _ := mime.ParseMediaType(contentType); {
	case strings.HasSuffix(media, "json"):
		message = messageIn(body)
	case media == "" || strings.HasPrefix(media, "text/"): // Flask and Express label any string text/html
		message = string(body)
	}
	line, _, _ := strings.Cut(strings.TrimSpace(message), "\n")
	if strings.IndexAny(line, "<{") == 0 {
		return ""
	}
	return printableLine(line)
}

// messageIn returns the message of a JSON object, or of the object in its member error, where servers
// in the style of OpenAI's have it.
func messageIn(body []byte) (message string) {
	var members, nested map[string]json.RawMessage
	_ = json.Unmarshal(body, &members) // anything but an object has no members
	_ = json.Unmarshal(members["error"], &nested)
	for _, value := range []json.RawMessage{members["detail"], members["message"], members["error"], members["title"], nested["message"]} {
		if json.Unmarshal(value, &message) == nil && message != "" {
			break
		}
	}
	return message
}

func printableLine(line string) string {
	words := strings.FieldsFunc(strings.ToValidUTF8(textenc.WithoutColor(line), "?"), func(r rune) bool { return !unicode.IsPrint(r) })
	return protocol.ClipExcerpt(strings.Join(words, " "))
}
