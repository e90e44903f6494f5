// Package patch writes an object's own status, finalizers and field ownership.
//
// Invariants:
//   - Nothing is written where nothing differs.
//   - Only patches, never a whole object: other writers' fields stay as they are.
package patch
