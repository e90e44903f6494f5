package memory

import (
	"context"
	"time"

	"k8s.io/utils/third_party/forked/golang/btree"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// metadata is a key and its value in one allocation, because each job of a batch has one.
type metadata struct {
	data     string
	keyBytes int
}

func (m metadata) key() string { return m.data[:m.keyBytes] }

func (m metadata) stored() queue.Metadata {
	return ledger.StoredMetadata(m.key(), []byte(m.data[m.keyBytes:]), true)
}

func metadataKey(key string) metadata { return metadata{key, len(key)} }

const treeDegree = 32

func newMetadataTree() *btree.BTree[metadata] {
	return btree.New(treeDegree, func(a, b metadata) bool { return a.key() < b.key() })
}

// ReadMetadata implements queue.FeatureQueue.
func (q *Queue) ReadMetadata(ctx context.Context, keys []string) ([][]byte, error) {
	found := make([]queue.Metadata, len(keys))
	err := q.read(ctx, func() {
		for i, key := range keys {
			if m, ok := q.metadata.Get(metadataKey(key)); ok {
				found[i] = m.stored()
			}
		}
	})
	return ledger.MetadataValues(found, err)
}

// ListMetadata implements queue.FeatureQueue.
func (q *Queue) ListMetadata(ctx context.Context, after, before string, limit int) (found []queue.Metadata, err error) {
	err = q.read(ctx, func() {
		q.metadata.AscendRange(metadataKey(after+"\x00"), metadataKey(before), func(m metadata) bool {
			if len(found) < limit {
				found = append(found, m.stored())
			}
			return len(found) < limit
		})
	})
	return ledger.MetadataList(found, err)
}

// WriteMetadata implements queue.FeatureQueue.
func (q *Queue) WriteMetadata(ctx context.Context, epoch queue.Epoch, changes []queue.Metadata, callbacks []queue.Callback) error {
	if err := ledger.CheckMetadata(changes); err != nil {
		return err
	}
	return q.write(ctx, epoch, func(time.Time) error {
		for _, c := range changes {
			if len(c.Value) == 0 {
				q.metadata.Delete(metadataKey(c.Key))
			} else {
				q.metadata.ReplaceOrInsert(metadata{c.Key + string(c.Value), len(c.Key)})
			}
		}
		for _, c := range callbacks {
			q.callbacks.add(c)
		}
		return nil
	})
}
