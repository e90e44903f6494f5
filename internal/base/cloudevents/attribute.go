// Package cloudevents holds the part of the CloudEvents HTTP binding that the intake and the
// handler client share.
package cloudevents

import (
	"fmt"
	"strings"
)

// EncodeAttribute encodes an attribute's value for an HTTP header, as section 3.1.3.2 of the HTTP
// binding of CloudEvents 1.0 says: printable ASCII stays, and space, double quote, percent and all
// else become %XX of their UTF-8. The intake decodes the same way, so any id arrives unchanged.
func EncodeAttribute(value string) string {
	if !strings.ContainsFunc(value, func(r rune) bool { return !plain(r) }) {
		return value
	}
	var encoded strings.Builder
	for _, c := range []byte(value) {
		if plain(rune(c)) {
			encoded.WriteByte(c)
		} else {
			fmt.Fprintf(&encoded, "%%%02X", c)
		}
	}
	return encoded.String()
}

func plain(r rune) bool { return r > ' ' && r < 0x7f && r != '"' && r != '%' }

// DeclaresJSON reports whether an event's data is a JSON value under this datacontenttype, which is JSON by default.
func DeclaresJSON(contentType string) bool {
	media, _, _ := strings.Cut(contentType, ";")
	media = strings.ToLower(strings.TrimSpace(media))
	return media == "" || strings.HasSuffix(media, "/json") || strings.HasSuffix(media, "+json")
}
