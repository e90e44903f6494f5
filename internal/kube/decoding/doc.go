// Package decoding keeps one flow, pool or source from failing the list or watch that holds it.
//
// A CRD's schema accepts values that the Go types do not, such as a port of 80808080808 or the
// quantity "1e1.5". Transport removes such values from the API server's responses, object by
// object, and SpecError tells a reader that a spec is incomplete. No pod may be built from such a
// spec, and the object may only be patched, never updated.
package decoding
