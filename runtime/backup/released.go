package backup

import (
	"fmt"
	"time"
)

// Release f4f183ce refuses a line without a member that it knows, and ignores the other members. A
// line of metadata therefore also has a result, which that release imports and then trims.

// placeholderResult returns the result for the nth line of metadata. It is empty and long expired.
func placeholderResult(n int) *resultLine {
	return &resultLine{Sequence: 1, ID: fmt.Sprintf("workpulling-export-placeholder|%d", n), StoredAt: time.Unix(1, 0).UTC()}
}

// canHoldMetadata reports whether an export with this cursor has a sequence for placeholderResult.
// If not, it has no job that metadata could describe.
func canHoldMetadata(cursor int64) bool { return cursor > 0 }
