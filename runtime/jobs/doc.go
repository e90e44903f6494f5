// Package jobs implements the operations on a flow's jobs, and decides who may use them: submit, list,
// look up, read the payload or result, cancel, replace, run now, and manage dead letters and orphans. The HTTP
// intake, the gRPC services and the Go API all call Service. Only plain submissions in Go and on gRPC
// streams go straight to the endpoint.
//
// A listener admits a caller with the Rights of an operation. Service then makes the checks that
// depend on the job: whether it is the caller's own, what a refusal may reveal, and whether the caller may
// read what the handler wrote about it.
package jobs
