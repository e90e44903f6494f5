// Package arguments reads a job's data as the text that a person would search for.
package arguments

import (
	"bytes"
	"encoding/json/jsontext"
	"fmt"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"github.com/workpulling/workpulling/runtime/protocol"
)

const (
	// MaxTextBytes bounds the text of a search.
	MaxTextBytes = 1 << 10
	// maxExcerpt is in characters.
	maxExcerpt = 100
)

// lenient accepts what other languages' encoders write, such as half of a surrogate pair.
var lenient = []jsontext.Options{jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true)}

// Matcher finds one text. It is not safe for concurrent use.
type Matcher struct {
	text   []byte
	folded []byte
}

// NewMatcher returns an error that wraps protocol.ErrInvalid for a text that cannot be searched for.
func NewMatcher(text string) (*Matcher, error) {
	if text == "" || len(text) > MaxTextBytes || !utf8.ValidString(text) {
		return nil, fmt.Errorf("%w: the text to search for must be 1 to %d bytes of UTF-8", protocol.ErrInvalid, MaxTextBytes)
	}
	m := &Matcher{}
	m.text = bytes.Clone(m.fold([]byte(text)))
	return m, nil
}

// Matches reports whether data contains the text in any letter case, as it stands or within a JSON string.
// Such a string can hold JSON again, as a Celery message or a forwarded webhook does.
func (m *Matcher) Matches(data []byte) bool {
	if bytes.Contains(m.fold(data), m.text) {
		return true
	}
	if !hasEscapes(data) {
		return false
	}
	for decoder := jsontext.NewDecoder(bytes.NewBuffer(data), lenient...); ; {
		token, err := decoder.ReadToken()
		if err != nil { // the end, or data that is not JSON
			return false
		}
		if token.Kind() == '"' && m.Matches([]byte(token.String())) {
			return true
		}
	}
}

func hasEscapes(data []byte) bool { return bytes.IndexByte(data, '\\') >= 0 }

// fold returns the form in which texts are compared. It is valid until the next call.
func (m *Matcher) fold(data []byte) []byte {
	m.folded = append(m.folded[:0], data...)
	for i, b := range data { // most data is ASCII, which this folds five times as fast
		if b >= utf8.RuneSelf {
			return m.foldUnicode(data)
		}
		if 'A' <= b && b <= 'Z' {
			m.folded[i] += 'a' - 'A'
		}
	}
	return m.folded
}

// foldUnicode goes through upper case, which joins letters with two lower forms, such as σ and ς. It does
// without x/text/cases, whose tables would take the sidecar's image past its limit.
func (m *Matcher) foldUnicode(data []byte) []byte {
	m.folded = m.folded[:0]
	for _, r := range string(norm.NFC.Bytes(data)) {
		switch {
		case 'A' <= r && r <= 'Z':
			r += 'a' - 'A'
		case r >= utf8.RuneSelf:
			r = unicode.ToLower(unicode.ToUpper(r))
		}
		if r == 'ß' { // its upper case is SS
			m.folded = append(m.folded, "ss"...)
		} else {
			m.folded = utf8.AppendRune(m.folded, r)
		}
	}
	return m.folded
}

// Excerpt returns the start of data, or "" unless it is text. JSON loses its spaces and needless escapes.
func Excerpt(data []byte) string {
	if !IsText(data) {
		return ""
	}
	data = bytes.TrimSpace(data)
	if compact, err := jsontext.AppendFormat(nil, data, lenient...); err == nil {
		data = compact
	}
	start := fmt.Sprintf("%.*s", maxExcerpt, data)
	if len(start) < len(data) {
		return start + "…"
	}
	return start
}

// IsText is false for data that can hold a text in a form that Matches does not see, such as an archive.
func IsText(data []byte) bool { return utf8.Valid(data) && bytes.IndexByte(data, 0) < 0 }
