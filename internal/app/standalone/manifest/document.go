package manifest

import (
	"bytes"
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	sigsyaml "sigs.k8s.io/yaml"

	"github.com/workpulling/workpulling/internal/base/textenc"
)

// document is one YAML or JSON document of a file.
type document struct {
	at   Position // of its first line
	text []byte
}

// split takes a file apart at its document markers. The text of a document keeps the line numbers: it begins in the line of its marker.
func split(at Position, text []byte) []document {
	var documents []document
	current := document{at: at}
	text = []byte(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(text))) // YAML's line breaks
	for i, line := range bytes.SplitAfter(text, []byte("\n")) {
		line = bytes.TrimPrefix(line, []byte(textenc.BOM)) // left by concatenating files
		if rest, ok := bytes.CutPrefix(line, []byte("---")); ok && (len(bytes.TrimSpace(rest)) == 0 || strings.ContainsRune(" \t", rune(rest[0]))) {
			documents = append(documents, current)
			current = document{at: at.at(i + 1)}
			line = append([]byte("   "), rest...)
		}
		current.text = append(current.text, line...)
	}
	return append(documents, current)
}

// empty says that there is nothing in the document but white space and comments.
func (d document) empty() bool {
	for line := range bytes.Lines(d.text) {
		if line = bytes.TrimSpace(line); len(line) > 0 && line[0] != '#' {
			return false
		}
	}
	return true
}

// node returns the document with its lines and unexpanded aliases, or an empty node for bad syntax.
func (d document) node() *yaml.Node {
	var root yaml.Node
	if yaml.Unmarshal(d.text, &root) != nil || len(root.Content) == 0 {
		return &yaml.Node{}
	}
	return root.Content[0]
}

// object decodes the document as kubectl does.
func (d document) object() (object map[string]any, err error) {
	raw, err := sigsyaml.YAMLToJSONStrict(d.text)
	if err != nil {
		if strings.Contains(err.Error(), "cannot start any token") && bytes.Contains(d.text, []byte("\n\t")) {
			err = fmt.Errorf("%w; indent with spaces, not tabs", err)
		}
		if before, _, found := bytes.Cut(d.text, []byte("\u00a0")); found {
			at := d.at.at(bytes.Count(before, []byte("\n")) + 1)
			return nil, fmt.Errorf("%w; %s has a no-break space (U+00A0), which YAML does not read as a space", d.at.blame(err), at)
		}
		return nil, d.at.blame(err)
	}
	if err := utiljson.Unmarshal(raw, &object); err != nil {
		return nil, d.at.blame(err)
	}
	return object, nil
}
