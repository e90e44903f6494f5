// Package local is the WorkQueue on one volume: a write-ahead journal in front of a bbolt tree.
// "Stored" means synced to disk. See docs/design/local-queue.md for the format and the reasons.
// This package is plumbing; most programs need only the packages workpulling and client.
//
// Concurrent writes form a group, which takes one journal record and one sync (commit.go). The
// group's changes then enter the active memtable. A full memtable is frozen and flushed to the tree
// in the background (flush.go). Reads merge the memtables with the tree (view.go).
//
// Invariants:
//   - A write is synced before it is acknowledged or visible. Each batch of a group is atomic. If
//     the group's write fails, no batch gets an answer that depends on another, and the record is
//     erased before the next write.
//   - Epoch, cursor, rows and indexes change in one group (G-123). Ownership changes only in a
//     group of its own.
//   - Everything in the journal that the tree lacks is in one of at most two memtables, also after
//     a restart. A flush writes whole entries, so repeating it after a crash is harmless. A half of
//     the journal is reused only after its memtable is completely flushed.
//   - A record's checksum covers its key, and a group's checksum covers its position in the
//     journal. Undecodable or inconsistent data is queue.ErrConflict. A truncated file is not
//     opened.
//   - Open checks every page in use, and compares the free list with them, before it writes anything.
//   - Every commit of the tree leaves it in Format. Open makes one if the format is older.
//   - Open leaves files untouched if they have an unknown format, belong to another flow or do not
//     match each other. One process at a time holds the directory.
//   - On a full disk, storing a job fails with a retriable error until there is space on the disk
//     or in the file. Writes that store nothing succeed (B-022), because the journal is
//     preallocated and the tree keeps a reserve that new jobs cannot use.
//   - Every operation returns when its context ends, even if the disk hangs (B-057), and none
//     retains the caller's memory.
//   - Heap use does not depend on the number of rows, because a memtable is bounded in rows and
//     bytes. The tree is memory-mapped: its cached pages may count as resident, but the kernel can
//     reclaim them.
//
// The space of settled jobs is reused. Space that stays unused is returned to the volume, provided
// that Compact is called regularly.
package local
