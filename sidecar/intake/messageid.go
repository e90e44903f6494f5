package intake

import (
	"github.com/workpulling/workpulling/runtime/jobid"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// eventID is the MessageID of a CloudEvent.
func eventID(source, id string) string { return hashIfLong(jobid.Join(source, id)) }

// keyID is the MessageID of a plain body: keys belong to the scope of who chose them.
func keyID(scope, key string) string {
	return hashIfLong(jobid.Separator + scope + jobid.Separator + key)
}

// hashIfLong replaces an id that is too long for the protocol by its hash.
func hashIfLong(id string) string {
	if len(id) <= protocol.MaxIDBytes {
		return id
	}
	return jobid.Hash(id)
}
