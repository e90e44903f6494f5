package manifest

import (
	"bytes"
	"regexp"
)

// Each pattern starts with a literal, which keeps the search of a large file fast.
var (
	versionKey   = regexp.MustCompile(`apiVersion["']?\s*:`)
	kindKey      = regexp.MustCompile(`kind["']?\s*:`)
	knownVersion = regexp.MustCompile(`apiVersion["']?\s*:\W*(v1\b|workpulling\.)`)
	knownKind    = regexp.MustCompile(`ind\W+(` + kindFlow + `|` + kindPool + `|` + kindSource + `|ConfigMap|Secret)\b`) // kind or Kind
)

// looksLikeManifest decides without parsing. One key with a known value is enough, so that a mistake
// in the other key is reported.
func looksLikeManifest(text []byte) bool {
	text = bytes.ReplaceAll(text, []byte{0}, nil) // UTF-16 without a byte order mark gets its error too
	hasBothKeys := versionKey.Match(text) && kindKey.Match(text)
	return hasBothKeys || knownVersion.Match(text) || knownKind.Match(text)
}
