package backup

import (
	"fmt"
	"time"
)

// The export format gives each line of metadata a result too, because a reader may refuse a line
// without a member that it knows. See docs/reference/export-format.md.

// placeholderResult returns the result for the nth line of metadata. It is empty and long expired.
func placeholderResult(n int) *resultLine {
	return &resultLine{Sequence: 1, ID: fmt.Sprintf("workpulling-export-placeholder|%d", n), StoredAt: time.Unix(1, 0).UTC()}
}

// canHoldMetadata reports whether an export with this cursor has a sequence for placeholderResult.
// If not, it has no job that metadata could describe.
func canHoldMetadata(cursor int64) bool { return cursor > 0 }
