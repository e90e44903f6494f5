package transport

import (
	"crypto/sha256"
	"fmt"
	"strings"
)

// maxOwnerBytes is the longest name of a submitter that a queue stores.
const maxOwnerBytes = 4096

// Owner returns the name under which the submitter owns jobs and idempotency keys. Different callers
// have different names, and none contains "|".
//
// A percent sign that starts no escape cannot come from a user name. So a caller without a token
// never shares a name with the holder of one, not even of the same ServiceAccount.
func (s Submitter) Owner() string {
	name := subjectEscape.Replace(s.Subject)
	switch {
	case s.Neighbour:
		return "%neighbour:" + name
	case len(name) > maxOwnerBytes:
		return fmt.Sprintf("%%long:%x", sha256.Sum256([]byte(name)))
	case name == "sha256": // stands for the owner in the message id that replaces a long one
		return "%" + name
	}
	return name
}

// subjectEscape is needed for user names such as auth0|1234.
var subjectEscape = strings.NewReplacer("%", "%25", "|", "%7C")
