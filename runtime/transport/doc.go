// Package transport carries the work-pulling protocol over gRPC. It provides the TLS
// configurations, bearer tokens, streams and their limits. An Authenticator judges the tokens.
// This package is plumbing; most programs need only the packages workpulling and client.
//
// Invariants, and what each prevents:
//   - Every connection uses TLS 1.3, and clients verify the server's CA, name and key usage. So a
//     token never reaches an impostor, even at an address that a standby suggested.
//   - A server that only the operator may call requires a client certificate with the operator's
//     CA and name. A stolen server certificate, or one from a shared issuer, does not pass.
//   - Certificates and bundles are checked at each handshake, and tokens read for each stream, so a
//     rotation needs no restart and interrupts nothing (B-255).
//   - A peer's identity comes from its token, never from its messages, so it cannot act as another
//     (G-080). If the token cannot be checked, the peer is refused and may retry.
//   - A peer cannot block its host or exhaust its memory: frames, windows and tokens are limited in
//     size, a full Outbox ends the stream, and so do too many malformed frames (B-204).
//   - Refusals are logged once a minute per Label, so bad callers cannot flood the log.
//   - A stream is relayed at most once, so standbys that disagree cannot form a loop.
//   - Each new stream resolves the name and dials again, so neither a stale address nor a hidden
//     back-off keeps a worker from a producer that has come back.
//   - A failed send counts as a lost message, not as an error of the sender (G-078).
package transport
