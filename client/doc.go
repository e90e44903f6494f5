// Package client inspects and steers flows from outside: in a cluster with only a kubeconfig, or in
// a standalone run through its data directory. The workpulling command and its console are built on
// it. A service that submits jobs from inside a cluster should use the root package instead.
//
// In a cluster, Kubernetes RBAC decides what the caller may do. The caller's own credentials go only
// to the API server. A producer receives a short-lived token of a role's account through a port-forward.
// Reads use the caller's strongest role, because a viewer does not get the text of errors. See docs/operate/access.md.
//
// A Client and its Flows are safe for concurrent use. They reconnect after a takeover, a restarted
// run or an expired token. Ids, keys, reasons and messages are other people's text: escape them
// before you display them.
package client
