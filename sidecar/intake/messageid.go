package intake

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// separator cannot be part of a URI, so that no source contains it after escaping.
const separator = "|"

// eventID is the MessageID of a CloudEvent, which is unique by source and id.
func eventID(source, id string) string {
	return hashIfLong(strings.ReplaceAll(source, separator, "%7C") + separator + id)
}

// keyID is the MessageID of a plain body: keys belong to the scope of who chose them.
func keyID(scope, key string) string { return hashIfLong(separator + scope + separator + key) }

// hashed is the scope part of a hashed id. No transport.Submitter has it as its Owner.
const hashed = "sha256"

// hashIfLong replaces an id that is too long for the protocol by its hash.
func hashIfLong(id string) string {
	if len(id) <= protocol.MaxIDBytes {
		return id
	}
	sum := sha256.Sum256([]byte(id))
	return separator + hashed + separator + hex.EncodeToString(sum[:])
}
