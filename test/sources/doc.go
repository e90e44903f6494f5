// Package sources tests job sources with a real producer. The tests of the loop use a broker in
// memory. With the build tag "sources", each adapter runs the conformance suite and the kill test
// against a real server on loopback.
package sources
