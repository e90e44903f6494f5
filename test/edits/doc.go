// Package edits knows an edit of every field of a flow and of a pool, so that a test can say of each what it must not do.
// This package is plumbing for Workpulling's own tests.
//
// Invariants:
//   - A field of a CRD that nobody has an edit for fails the test of this package, and so does an edit of a field that is no more.
//   - The edits fit the samples documents of config/samples, one after the other, in the order they have here.
package edits
