// Package arguments reads a job's data as the text that a person would search for.
package arguments

import (
	"bytes"
	"encoding/json/jsontext"
	"fmt"
	"slices"
	"strings"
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
	// maxDepth is how many levels of JSON within JSON strings are decoded. Each costs a pass over the data.
	maxDepth = 8
)

// lenient accepts what other languages' encoders write, such as half of a surrogate pair.
var lenient = []jsontext.Options{jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true)}

// Matcher finds one text. It is not safe for concurrent use.
type Matcher struct {
	text []byte
	// folded and decoded are buffers, each of about the size of the largest data so far.
	folded, decoded []byte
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
	if m.contains(data) {
		return true
	}
	if !hasEscapes(data) {
		return false
	}
	m.decoded = append(m.decoded[:0], data...)
	if !utf8.Valid(data) { // or decoding could make a string longer
		m.decoded = bytes.ToValidUTF8(m.decoded, []byte(" "))
	}
	return m.matchesStrings(m.decoded, maxDepth)
}

func (m *Matcher) contains(data []byte) bool { return bytes.Contains(m.fold(data), m.text) }

// matchesStrings searches the JSON strings in data that have escapes. It overwrites each with its
// decoded form, so that nested strings need no memory of their own.
func (m *Matcher) matchesStrings(data []byte, depth int) bool {
	if depth == 0 || !startsAsJSON(data) {
		return false
	}
	for quoted, rest := nextString(data); quoted != nil; quoted, rest = nextString(rest) {
		if !hasEscapes(quoted) {
			continue
		}
		m.folded, _ = jsontext.AppendUnquote(slices.Grow(m.folded[:0], len(quoted)), quoted) // an error leaves what is readable
		text := quoted[:copy(quoted, m.folded)]
		if m.contains(text) || m.matchesStrings(text, depth-1) {
			return true
		}
	}
	return false
}

// startsAsJSON reports whether data begins with a JSON value that can hold a string.
func startsAsJSON(data []byte) bool {
	data = bytes.TrimSpace(data)
	return len(data) > 0 && strings.IndexByte(`{["`, data[0]) >= 0
}

// nextString returns the first JSON string in data, with its quotes, and what follows it. quoted is nil if there is none.
func nextString(data []byte) (quoted, rest []byte) {
	start := bytes.IndexByte(data, '"')
	if start < 0 {
		return nil, nil
	}
	for i := start + 1; i < len(data); i++ {
		switch data[i] {
		case '\\':
			i++
		case '"':
			return data[start : i+1], data[i+1:]
		}
	}
	return nil, nil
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
	for rest := norm.NFC.Bytes(data); len(rest) > 0; { // a range over a string would copy the data
		r, size := utf8.DecodeRune(rest)
		rest = rest[size:]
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
