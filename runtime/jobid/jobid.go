// Package jobid holds the forms of a job's id that the intake and the sources make, and that the client recognises.
package jobid

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// Separator cannot be part of a URI, so that no source contains it after escaping.
const Separator = "|"

// hashedScope is the scope part of a hashed id. No transport.Submitter has it as its Account.
const hashedScope = "sha256"

// AppScope is the owner of the jobs of a flow's app.
const AppScope = "%app"

// KeyHeader is how a stream shows the key from which OfApp has made a hash. No caller may choose such an
// id without that proof, because it could be another owner's. The header is not stored.
const KeyHeader = "workpulling-id"

// OfApp returns the id for a key of the flow's app: the key itself, unless that could be an id of another owner.
func OfApp(key string) string {
	if strings.HasPrefix(key, Separator) {
		return Hash(Separator + AppScope + Separator + key)
	}
	return HashIfLong(key)
}

// HashIfLong replaces an id that is too long for the protocol by its hash.
func HashIfLong(id string) string {
	if len(id) <= protocol.MaxIDBytes {
		return id
	}
	return Hash(id)
}

// Join returns the id of a CloudEvent, which is unique by source and id. It may be too long for a job.
func Join(source, id string) string {
	return strings.ReplaceAll(source, Separator, "%7C") + Separator + id
}

// Scope returns the owner in an id of the form |owner|key.
func Scope(id string) (owner string, scoped bool) {
	rest, found := strings.CutPrefix(id, Separator)
	if !found {
		return "", false
	}
	owner, _, scoped = strings.Cut(rest, Separator)
	return owner, scoped
}

// Hash returns what takes the place of an id that is too long.
func Hash(id string) string {
	sum := sha256.Sum256([]byte(id))
	return Separator + hashedScope + Separator + hex.EncodeToString(sum[:])
}

// IsHash reports whether an id has the form of a result of Hash.
func IsHash(id string) bool {
	scope, _ := Scope(id)
	return scope == hashedScope
}
