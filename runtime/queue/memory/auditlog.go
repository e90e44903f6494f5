package memory

import (
	"cmp"
	"slices"

	"github.com/workpulling/workpulling/runtime/queue"
)

// auditLog keeps the newest queue.MaxAuditLines audit lines.
type auditLog struct {
	lines []queue.AuditLine
	last  uint64
}

func (a *auditLog) add(line queue.AuditLine) {
	a.last++
	line.Number = a.last
	a.lines = append(a.lines, line)
	a.lines = a.lines[max(0, len(a.lines)-queue.MaxAuditLines):]
}

func (a *auditLog) list(after uint64, limit int) []queue.AuditLine {
	start, found := slices.BinarySearchFunc(a.lines, after, func(l queue.AuditLine, n uint64) int { return cmp.Compare(l.Number, n) })
	if found {
		start++
	}
	rest := a.lines[start:]
	return slices.Clone(rest[:min(max(limit, 0), len(rest))])
}
