// Package transporttest gives tests a certificate authority, tokens that need no API server, and a
// TCP proxy that fails on demand.
// This package is plumbing; most programs need only the packages workpulling and client.
//
// Invariant: nothing outside of tests imports it.
package transporttest
