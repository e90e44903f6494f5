package protocol

import (
	"fmt"
	"strconv"
	"strings"
)

// FailureJobPrefix starts the id of each job of a Task.OnFailure. No submitter can use it.
const FailureJobPrefix = "||failure|"

// IsFailureJob reports whether an id is that of a job of a Task.OnFailure.
func IsFailureJob(id string) bool { return strings.HasPrefix(id, FailureJobPrefix) }

// FailureJobID returns the id of the failure job for one death of the job with a store sequence.
// Deaths count from 1. Each of the two jobs can thus find the other without an index.
func FailureJobID(seq int64, death int) string {
	return fmt.Sprintf("%s%d.%d", FailureJobPrefix, seq, death)
}

// FailedSequence returns the store sequence in a FailureJobID. It returns 0 for any other id, also for
// that of a failure job whose dead letter is older than format 7.
func FailedSequence(id string) int64 {
	link, isFailureJob := strings.CutPrefix(id, FailureJobPrefix)
	if !isFailureJob { // each new job comes here, and a failed parse allocates
		return 0
	}
	number, _, isLinked := strings.Cut(link, ".")
	seq, err := strconv.ParseInt(number, 10, 64)
	if !isLinked || err != nil {
		return 0
	}
	return max(seq, 0)
}
