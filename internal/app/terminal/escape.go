// Package terminal makes untrusted text safe to show on a terminal.
//
// Invariants:
//   - No result contains a control character, a bidirectional control, a line separator or invalid
//     UTF-8, apart from the newlines and tabs that a function says it keeps.
//   - JSON and YAML decode to the same values as before.
package terminal

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	yamlnode "go.yaml.in/yaml/v3"
	"sigs.k8s.io/yaml"
)

// Line escapes text for one line or table cell, as a Go string literal would: \n, \x1b, \u202e.
func Line(text string) string { return escape(text, isControl) }

// Text is Line for a block of text. It keeps newlines and tabs, and turns CRLF into a newline.
func Text(text string) string {
	return escape(strings.ReplaceAll(text, "\r\n", "\n"), isControlInText)
}

func isControl(r rune) bool {
	return unicode.IsControl(r) || r > unicode.MaxLatin1 && unicode.In(r, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}

func isControlInText(r rune) bool { return r != '\n' && r != '\t' && isControl(r) }

func escape(text string, unsafe func(rune) bool) string {
	if utf8.ValidString(text) && !strings.ContainsFunc(text, unsafe) {
		return text
	}
	var out strings.Builder
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		if unsafe(r) || r == utf8.RuneError && size == 1 {
			out.WriteString(strings.Trim(strconv.Quote(text[:size]), `"`))
		} else {
			out.WriteString(text[:size])
		}
		text = text[size:]
	}
	return out.String()
}

// JSON escapes what encoding/json leaves raw in the strings of a document that it has encoded.
func JSON(document []byte) []byte {
	out := make([]byte, 0, len(document))
	for _, r := range string(document) {
		if isControlInText(r) {
			out = fmt.Appendf(out, `\u%04x`, r)
		} else {
			out = utf8.AppendRune(out, r)
		}
	}
	return out
}

// YAML converts a document that encoding/json has encoded.
func YAML(document []byte) ([]byte, error) {
	document = JSON(document)
	// The YAML parser refuses these two noncharacters unless they are escaped.
	document = []byte(strings.NewReplacer("\ufffe", `\ufffe`, "\uffff", `\uffff`).Replace(string(document)))
	text, err := yaml.JSONToYAML(document)
	if err != nil || !bytes.ContainsFunc(text, isControlInText) {
		return text, err
	}
	// The encoder leaves bidirectional controls raw, and only double quotes allow an escape.
	var root yamlnode.Node
	if err := yamlnode.Unmarshal(document, &root); err != nil {
		return nil, err
	}
	quoteValues(&root)
	text, err = yamlnode.Marshal(&root)
	return JSON(text), err
}

// quoteValues turns parsed JSON into block style, in which string values keep their double quotes.
func quoteValues(node *yamlnode.Node) {
	for i, child := range node.Content {
		isKey := node.Kind == yamlnode.MappingNode && i%2 == 0
		if child.Kind != yamlnode.ScalarNode || isKey && Line(child.Value) == child.Value {
			child.Style = 0
		}
		quoteValues(child)
	}
}
