package protocol

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
)

// Canonical returns one form for all JSON texts of the same value, and any other bytes as they are.
// Integers keep all their digits, because ids can exceed what a float64 holds.
func Canonical(text []byte) []byte {
	value := jsontext.Value(bytes.Clone(text))
	if value.Canonicalize(jsontext.CanonicalizeRawInts(false)) != nil {
		return text
	}
	return value
}

// CanonicalMember returns a member of a JSON object in its Canonical form, or null if there is none.
func CanonicalMember(object []byte, name string) []byte {
	var members map[string]jsontext.Value
	err := json.Unmarshal(object, &members, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	if err != nil || members[name] == nil {
		return []byte("null")
	}
	return Canonical(members[name])
}
