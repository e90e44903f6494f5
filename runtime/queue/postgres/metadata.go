package postgres

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/internal/codec"
	"github.com/workpulling/workpulling/runtime/queue/internal/ledger"
)

// addMetadata locks no existing table. An earlier release leaves these rows when it removes a flow,
// and no other flow sees them, because flows never assigns a number twice. A foreign key would delete
// them, but would look up the flow's row for each insert.
const addMetadata = `
CREATE TABLE $S.metadata (
	flow  integer NOT NULL,
	key   bytea   NOT NULL,
	value bytea   NOT NULL,
	PRIMARY KEY (flow, key)
) WITH (toast_tuple_target = 8160, -- a value that fits in a page stays in its row
	autovacuum_vacuum_scale_factor = 0.02, autovacuum_vacuum_threshold = 5000, autovacuum_vacuum_cost_delay = 1);
ALTER TABLE $S.metadata ALTER COLUMN value SET STORAGE EXTERNAL;
`

var metadataAddition = addition{sql: addMetadata, tables: []string{"metadata"}, what: "a table for batches"}

// keySum takes the place of a sequence in a value's seal, so that the seal covers the key.
func keySum(key string) int64 { return int64(codec.Checksum([]byte(key), nil)) }

// sealMetadata copies the values. Those of the keys to remove stay empty.
func sealMetadata(changes []queue.Metadata) (sealed map[string][]byte, bytes int) {
	sealed = make(map[string][]byte, len(changes))
	for _, c := range changes {
		sealed[c.Key] = seal(slices.Clone(c.Value), 0, keySum(c.Key))
		bytes += len(c.Key) + len(c.Value)
	}
	return sealed, bytes
}

func (t *transaction) addMetadata(sealed map[string][]byte) {
	if t.metadata == nil {
		t.metadata = make(map[string][]byte, len(sealed))
	}
	maps.Copy(t.metadata, sealed)
}

// scanMetadata reads a key and its value, which is nil if it is absent.
func scanMetadata(row pgx.CollectableRow) (queue.Metadata, error) {
	var key, sealed []byte
	err := row.Scan(&key, &sealed)
	value, _ := unseal(sealed, keySum(string(key)))
	return ledger.StoredMetadata(string(key), value, value != nil || sealed == nil), err
}

// metadata writes in the order of the keys, so that each page of the index is visited once.
func (w *writer) metadata(sealed map[string][]byte) {
	if len(sealed) == 0 {
		return
	}
	var keys, values, removed [][]byte
	for _, key := range slices.Sorted(maps.Keys(sealed)) {
		if value := sealed[key]; len(value) > 0 {
			keys, values = append(keys, []byte(key)), append(values, value)
		} else {
			removed = append(removed, []byte(key))
		}
	}
	if len(removed) > 0 {
		w.b.Queue(w.sql.removeMetadata, w.flow, removed)
	}
	if len(keys) > 0 {
		w.expectRows(len(keys), w.sql.setMetadata, w.flow, keys, values)
	}
}

// ReadMetadata implements queue.FeatureQueue.
func (q *Queue) ReadMetadata(ctx context.Context, keys []string) ([][]byte, error) {
	if len(keys) == 0 {
		return nil, nil
	}
	return ledger.MetadataValues(collect(ctx, q, scanMetadata, q.sql.readMetadata, q.flow, bytesOf(keys)))
}

// ListMetadata implements queue.FeatureQueue.
func (q *Queue) ListMetadata(ctx context.Context, after, before string, limit int) ([]queue.Metadata, error) {
	if limit <= 0 {
		return nil, nil
	}
	return ledger.MetadataList(collect(ctx, q, scanMetadata, q.sql.listMetadata, q.flow, []byte(after), []byte(before), limit))
}

// WriteMetadata implements queue.FeatureQueue.
func (q *Queue) WriteMetadata(ctx context.Context, epoch queue.Epoch, changes []queue.Metadata, callbacks []queue.Callback) error {
	if err := ledger.CheckMetadata(changes); err != nil {
		return err
	}
	sealed, bytes := sealMetadata(changes)
	plan := ledger.Plan{Callbacks: slices.Clone(callbacks)}
	do := func(t *transaction, _ time.Time) error {
		t.addMetadata(sealed)
		t.addPlan(&plan)
		return nil
	}
	return q.write(&operation{Ctx: ctx, Epoch: epoch, Bytes: bytes, Body: operationBody{do: do, cacheable: true}})
}
