// Package scale runs the operator, as the program that it is, over many flows and workers on a real API server, and measures what that costs:
// how long it takes until all is ready, what the API server is asked for and by whom, the operator's memory and CPU time, and how long its
// reconciles take.
//
// Nodes are played. A kubelet of one process binds pods, says that they run, and takes them away when they are deleted. Behind every worker's
// address something answers as its sidecar would, with the pool's own certificate, and keeps the worker's Lease; for every flow something
// reports to the operator as its producer would, with a token that is bound to the producer's pod.
//
// With -deployments, Deployments of the same pods go through the same phases on a control plane of
// their own, and the test prints the ratios of the times. -restart=false leaves out the phases that
// Deployments do not have.
//
// The tests need the build tag integration, and a control plane of their own.
package scale
