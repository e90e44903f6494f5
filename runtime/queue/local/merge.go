package local

import (
	"iter"

	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// mergedScan reads the entries of several buckets in ascending sequence.
type mergedScan [dead + 1]bucketScan

// bucketScan reads the entries of one bucket, one ahead. head has sequence 0 at the end.
type bucketScan struct {
	next  func() (ledger.Entry, error, bool)
	stop  func()
	head  ledger.Entry
	taken int64
}

// merge is scan for several buckets. The caller stops the result, also after an error.
func (v *view) merge(buckets []bucket, changed []row, after int64) (_ *mergedScan, err error) {
	m := &mergedScan{}
	for _, b := range buckets {
		scan := &m[b]
		scan.next, scan.stop = iter.Pull2(func(yield func(ledger.Entry, error) bool) {
			if err := catchCorruption(func() error {
				return v.scan(b, changed, after, func(e ledger.Entry) (bool, error) { return yield(e, nil), nil })
			}); err != nil {
				yield(ledger.Entry{}, err)
			}
		})
		if scan.head, err, _ = scan.next(); err != nil {
			return m, err
		}
	}
	return m, nil
}

// next returns an entry with sequence 0 at the end or after an error.
func (m *mergedScan) next() (e ledger.Entry, err error) {
	var lowest *bucketScan
	for b := range m {
		if seq := m[b].head.StoreSeq; seq > 0 && (lowest == nil || seq < lowest.head.StoreSeq) {
			lowest = &m[b]
		}
	}
	if lowest == nil {
		return e, nil
	}
	e = lowest.head
	lowest.taken++
	if lowest.head, err, _ = lowest.next(); err != nil {
		return ledger.Entry{}, err
	}
	return e, nil
}

func (m *mergedScan) stop() {
	for b := range m {
		if m[b].stop != nil {
			m[b].stop()
		}
	}
}
