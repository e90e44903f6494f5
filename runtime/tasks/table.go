package tasks

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

const (
	// Other names the row of the jobs whose type has no row of its own.
	Other = "other"
	// maxTypes bounds the rows besides Other, and so the series of the metrics.
	maxTypes = 100
	// retireAfter is how long a type must be idle before a new one can take its row.
	retireAfter = time.Hour
	// minFailures in a row make a task failing.
	minFailures = 3
)

// identifier keeps free text, which may be private, out of the metrics.
var identifier = regexp.MustCompile(`^[\w.:/-]{1,64}$`)

// Row describes the attempts of one task.
type Row struct {
	Type string
	// These count attempts by outcome.
	Confirmed, Nacked, Rejected, Abandoned, Delayed uint64
	Duration, Wait                                  Histogram
	SucceededAt, FailedAt                           time.Time

	endedAt        time.Time
	failuresInARow int
	failedWithKey  bool
}

// Failed counts the failed attempts of all kinds.
func (r *Row) Failed() uint64 { return r.Nacked + r.Rejected + r.Abandoned }

// Failing reports whether the latest attempts have all failed.
func (r *Row) Failing() bool { return r.failuresInARow >= minFailures }

func (r *Row) add(now time.Time, a *Attempt) {
	r.endedAt = now
	if a.Wait != NoWait {
		r.Wait.add(a.Wait)
	}
	if a.Outcome == protocol.Delayed { // it did no work, so its duration would mislead
		r.Delayed++
		return
	}
	if a.Duration > 0 {
		r.Duration.add(a.Duration)
	}
	switch a.Outcome {
	case protocol.Confirmed:
		r.Confirmed++
		r.SucceededAt = now
		r.failuresInARow = 0
		return
	case protocol.Rejected:
		r.Rejected++
	case protocol.Abandoned:
		r.Abandoned++
	default:
		r.Nacked++
	}
	r.FailedAt = now
	r.failuresInARow++
	r.failedWithKey = a.HasKey
}

// Table has a row for each task. It is not safe for concurrent use.
type Table struct {
	since     time.Time
	rows      map[string]*Row
	other     Row
	retiredAt time.Time
}

// NewTable returns a table that counts from now.
func NewTable(now time.Time) *Table {
	return &Table{since: now, rows: map[string]*Row{}, other: Row{Type: Other}}
}

// Add counts an attempt that has ended now.
func (t *Table) Add(now time.Time, a *Attempt) { t.rowOf(now, a.Type).add(now, a) }

func (t *Table) rowOf(now time.Time, name string) *Row {
	if name == "" || name == Other {
		return &t.other
	}
	if row := t.rows[name]; row != nil {
		return row
	}
	if len(t.rows) == maxTypes && now.Sub(t.retiredAt) >= time.Minute { // a search is too slow for each job
		t.retiredAt = now
		maps.DeleteFunc(t.rows, func(_ string, r *Row) bool { return now.Sub(r.endedAt) >= retireAfter })
	}
	if len(t.rows) == maxTypes || !identifier.MatchString(name) {
		return &t.other
	}
	t.rows[name] = &Row{Type: name}
	return t.rows[name]
}

// Report is a copy of a Table.
type Report struct {
	Since time.Time
	// Rows are in the order of their types, and Other is the last.
	Rows []Row
	// NeedsOwnKey names a task that would not pause the others if its type were its key, or is empty.
	NeedsOwnKey string
}

// Report copies the table. mayKeyByType says that the flow could use types as keys, and does not yet.
func (t *Table) Report(mayKeyByType bool) Report {
	report := Report{Since: t.since, Rows: make([]Row, 0, len(t.rows)+1)}
	for _, name := range slices.Sorted(maps.Keys(t.rows)) {
		report.Rows = append(report.Rows, *t.rows[name])
	}
	report.Rows = append(report.Rows, t.other)
	anySucceeds := slices.ContainsFunc(report.Rows, func(r Row) bool { return r.Confirmed > 0 && r.failuresInARow == 0 })
	failing := slices.IndexFunc(report.Rows, func(r Row) bool { return r.Failing() && !r.failedWithKey && r.Type != Other })
	if mayKeyByType && anySucceeds && failing >= 0 {
		report.NeedsOwnKey = report.Rows[failing].Type
	}
	return report
}

// AddEmptyRow adds a row for a type that has none yet, unless its jobs would count as Other.
func (r *Report) AddEmptyRow(name string) {
	if len(r.Rows) == 0 || len(r.Rows) > maxTypes || name == Other || !identifier.MatchString(name) {
		return
	}
	named := r.Rows[:len(r.Rows)-1]
	at, found := slices.BinarySearchFunc(named, name, func(row Row, name string) int { return cmp.Compare(row.Type, name) })
	if !found {
		r.Rows = slices.Insert(slices.Clip(r.Rows), at, Row{Type: name})
	}
}
