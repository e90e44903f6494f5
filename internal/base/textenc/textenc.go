// Package textenc reads text in the encodings that editors and shells save it in: UTF-8 with or
// without a byte order mark, and UTF-16 with one. It also makes text safe to quote in a message.
package textenc

import (
	"bytes"
	"fmt"
	"io"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// BOM is the byte order mark in UTF-8.
const BOM = "\ufeff"

// NewReader converts r to UTF-8 as its byte order mark says, and drops the mark.
func NewReader(r io.Reader) io.Reader {
	return transform.NewReader(r, unicode.BOMOverride(transform.Nop))
}

// ToUTF8 is NewReader for a slice. It does not copy or validate text that is not UTF-16.
func ToUTF8(text []byte) []byte {
	if bytes.HasPrefix(text, []byte("\xff\xfe")) || bytes.HasPrefix(text, []byte("\xfe\xff")) {
		text, _, _ = transform.Bytes(unicode.BOMOverride(transform.Nop), text) // replaces, never fails
	}
	return bytes.TrimPrefix(text, []byte(BOM))
}

// Check returns an error with the position of the first byte that is not UTF-8 text. NUL counts as
// such a byte, because it is how UTF-16 without a byte order mark shows.
func Check(text []byte) error {
	for at := 0; at < len(text); {
		r, size := utf8.DecodeRune(text[at:])
		if r == 0 || r == utf8.RuneError && size == 1 {
			return fmt.Errorf("byte 0x%02X at %s is not UTF-8 text; save it as UTF-8", text[at], Position(text, at))
		}
		at += size
	}
	return nil
}

// Position names a byte offset of text by line and column, both counted from 1.
func Position(text []byte, offset int) string {
	before := text[:min(offset, len(text))]
	line := before[bytes.LastIndexByte(before, '\n')+1:]
	return fmt.Sprintf("line %d, column %d", bytes.Count(before, []byte("\n"))+1, utf8.RuneCount(line)+1)
}
