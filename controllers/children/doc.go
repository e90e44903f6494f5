// Package children keeps the objects that belong to a flow or a pool as they should be.
//
// Invariants:
//   - A child that is as it should be is not written.
//   - An object of the right name that belongs to something else is left alone and reported as a NameConflictError.
//   - A child that has lost its owner references, as in a restore, is adopted.
//   - No propagation policy deletes a child before its owner releases the Anchor.
//   - Every child carries the managed-by label; the operator's cache holds nothing else of these kinds.
//   - Labels, annotations and fields that others added stay.
//   - Every child has the inherited metadata from its creation on, so that an admission policy can require it.
package children
