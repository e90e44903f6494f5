package local

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	bolt "go.etcd.io/bbolt"
)

// This file upgrades the data of builds before the first release (6f75045). The released_*.go files
// allow a rollback to that release.

// oldestFormat had no journal. Open upgrades it to Format.
const oldestFormat = 1

// openAndUpgrade opens a tree of oldestFormat and gives it a journal.
func openAndUpgrade(ctx context.Context, path string, makeJournal func() (journalLayout, error)) (*bolt.DB, error) {
	layout, err := makeJournal()
	if err != nil {
		return nil, fmt.Errorf("creating the journal: %w", err)
	}
	db, err := openTree(ctx, path)
	if err != nil {
		return nil, err
	}
	if err := db.Update(func(tx *bolt.Tx) error { return upgrade(tx, layout) }); err != nil {
		return nil, errors.Join(fmt.Errorf("making the data those of format %d: %w", Format, err), db.Close())
	}
	return db, nil
}

// upgrade converts a tree of format 1, which had no journal, to Format.
func upgrade(tx *bolt.Tx, layout journalLayout) error {
	if _, err := tx.CreateBucketIfNotExists(bucketWorkers); err != nil {
		return err
	}
	meta := tx.Bucket(bucketMeta)
	return errors.Join(
		meta.Put(keyFormat, binary.BigEndian.AppendUint64(nil, Format)),
		meta.Put(keyJournal, encodeJournal(keyJournal, layout, journalMark{})))
}
