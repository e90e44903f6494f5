package postgres_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/postgres"
	"github.com/workpulling/workpulling/runtime/queue/postgres/postgrestest"
)

func metadataOf(keys ...string) (entries []queue.Metadata) {
	for _, key := range keys {
		entries = append(entries, queue.Metadata{Key: key, Value: []byte("value of " + key)})
	}
	return entries
}

func writeMetadata(t *testing.T, q *postgres.Queue, epoch queue.Epoch, keys ...string) {
	t.Helper()
	must(t, q.WriteMetadata(t.Context(), epoch, metadataOf(keys...), nil))
}

// hasMetadata checks a list that has room for one more, and an export.
func hasMetadata(t *testing.T, q *postgres.Queue, keys ...string) {
	t.Helper()
	listed, err := q.ListMetadata(t.Context(), "", "z", len(keys)+1)
	must(t, err)
	var exported []queue.Metadata
	must(t, q.Export(t.Context(), func(s queue.Snapshot) error {
		for m, err := range s.Metadata {
			must(t, err)
			exported = append(exported, m)
		}
		return nil
	}))
	if diff := cmp.Diff(metadataOf(keys...), listed) + cmp.Diff(listed, exported); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}

func snapshotWithMetadata(keys ...string) queue.Snapshot {
	return queue.Snapshot{Cursor: 1, Records: func(func(queue.Record, error) bool) {}, Metadata: func(yield func(queue.Metadata, error) bool) {
		for _, m := range metadataOf(keys...) {
			if !yield(m, nil) {
				return
			}
		}
	}}
}

func TestMetadataKeepsTheCache(t *testing.T) {
	server := sharedServer(t)
	q := opened(t, optionsAt(server.Address(), server.Database(t)))
	_, _, epoch := load(t, q)
	store(t, q, epoch, 0, "a")
	writeMetadata(t, q, epoch, "key")
	apply(t, q, epoch, queue.Batch{Confirms: []queue.JobRef{refTo(1, "a")}})
	if n := postgres.Remembered(q); n != 3 {
		t.Errorf("%d of 3 transactions used the cache", n)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := q.ReadMetadata(ended, nil); err != nil {
		t.Errorf("a read without keys asked the server: %v", err)
	}
}

func TestLoadWaitsWithoutTheRightToAddMetadata(t *testing.T) {
	server := sharedServer(t)
	database := server.Database(t)
	owner := optionsAt(server.Address(), database)
	opened(t, owner)
	must(t, server.Exec(t.Context(), database, fmt.Sprintf(`DROP TABLE workpulling.metadata;
		CREATE ROLE %[1]s_guest LOGIN PASSWORD '%[2]s'; GRANT USAGE, CREATE ON SCHEMA workpulling TO %[1]s_guest;
		GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA workpulling TO %[1]s_guest`, database, postgrestest.Password)))
	options := postgres.Options{FlowUID: "guest", ConnString: strings.Replace(owner.ConnString, postgrestest.User, database+"_guest", 1)}
	guest := waitsForAdditions(t, options, "a role that owns them")
	if err := guest.Import(t.Context(), snapshotWithMetadata("key"), nil); err == nil {
		t.Error("an import succeeded without its metadata")
	}
	opened(t, owner)
	_, _, epoch := load(t, guest)
	writeMetadata(t, guest, epoch, "key")
	hasMetadata(t, guest, "key")
}

func TestDamagedMetadataIsReported(t *testing.T) {
	server := sharedServer(t)
	q := opened(t, optionsAt(server.Address(), server.Database(t)))
	_, _, epoch := load(t, q)
	writeMetadata(t, q, epoch, "a", "b", "c", "d", "e")
	must(t, postgres.Exec(t.Context(), q, `UPDATE workpulling.metadata SET value = set_byte(value, 0, 0) WHERE key IN ('a', 'b');
		UPDATE workpulling.metadata SET key = 'cc' WHERE key = 'c'`))
	got, err := q.ReadMetadata(t.Context(), []string{"a", "cc", "d", "f"})
	keys, _ := queue.DamagedKeys(err)
	if diff := cmp.Diff([][]byte{nil, nil, []byte("value of d"), nil}, got) + cmp.Diff([]string{"a", "cc"}, keys); diff != "" {
		t.Errorf("error %v (-want +got)\n%s", err, diff)
	}
	listed, err := q.ListMetadata(t.Context(), "a", "z", 3)
	keys, _ = queue.DamagedKeys(err)
	want := append([]queue.Metadata{{Key: "b", Damaged: true}, {Key: "cc", Damaged: true}}, metadataOf("d")...)
	if diff := cmp.Diff(want, listed) + cmp.Diff([]string{"b", "cc"}, keys); diff != "" {
		t.Errorf("error %v (-want +got)\n%s", err, diff)
	}
	must(t, q.Export(t.Context(), func(s queue.Snapshot) error {
		for m, err := range s.Metadata {
			if isDamaged := m.Key < "d"; err != nil || m.Damaged != isDamaged {
				t.Errorf("the export has %+v, %v", m, err)
			}
		}
		return nil
	}))
	must(t, q.WriteMetadata(t.Context(), epoch, append(metadataOf("a"), queue.Metadata{Key: "b"}, queue.Metadata{Key: "cc"}), nil))
	hasMetadata(t, q, "a", "d", "e")
}

func TestImportReplacesMetadataOnlyWhenItCommits(t *testing.T) {
	server := sharedServer(t)
	q := opened(t, optionsAt(server.Address(), server.Database(t)))
	_, _, epoch := load(t, q)
	must(t, q.WriteMetadata(t.Context(), epoch, []queue.Metadata{{Key: "both", Value: []byte("old")}}, nil))
	writeMetadata(t, q, epoch, "earlier")
	keys := []string{"both"}
	for i := range 10_000 { // more than one batch
		keys = append(keys, fmt.Sprintf("j/%05d", i))
	}
	abandoned := errors.New("abandoned")
	if err := q.Import(t.Context(), snapshotWithMetadata(keys[1:]...), func() error { return abandoned }); !errors.Is(err, abandoned) {
		t.Fatalf("error %v", err)
	}
	if got, err := q.ListMetadata(t.Context(), "", "z", 3); err != nil || len(got) != 2 {
		t.Errorf("after an abandoned import: %v, error %v", got, err)
	}
	must(t, q.Import(t.Context(), snapshotWithMetadata(keys...), func() error {
		return q.WriteMetadata(t.Context(), epoch, metadataOf("meanwhile"), nil)
	}))
	hasMetadata(t, q, keys...)
}

func TestMetadataThatAnEarlierReleaseLeftIsNotInherited(t *testing.T) {
	server := sharedServer(t)
	options := optionsAt(server.Address(), server.Database(t))
	q := opened(t, options)
	_, _, epoch := load(t, q)
	writeMetadata(t, q, epoch, "left")
	must(t, postgres.Exec(t.Context(), q, `DELETE FROM workpulling.flows`))
	hasMetadata(t, opened(t, options))
}
