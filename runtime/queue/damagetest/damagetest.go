// Package damagetest damages the metadata of any queue, for the tests of its readers.
package damagetest

import (
	"strings"
	"testing"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// aboveAllKeys sorts after every key.
const aboveAllKeys = "\U0010FFFF"

// Damage makes the first value whose key has a prefix read as damaged, as the import of a damaged one does.
func Damage(t testing.TB, q queue.FeatureQueue, epoch queue.Epoch, prefix string) {
	t.Helper()
	found, err := q.ListMetadata(t.Context(), "", aboveAllKeys, 1<<20)
	if _, err := queue.DamagedKeys(err); err != nil {
		t.Fatal(err)
	}
	for _, m := range found {
		if strings.HasPrefix(m.Key, prefix) {
			if err := q.WriteMetadata(t.Context(), epoch, []queue.Metadata{{Key: m.Key, Value: []byte(ledger.LostValue)}}, nil); err != nil {
				t.Fatal(err)
			}
			return
		}
	}
	t.Fatalf("no key of the metadata starts with %q", prefix)
}
