// Package autoscale defines the numbers that autoscalers read. The operator computes them
// (controllers/scalemetrics) and the scaler serves them; neither imports the other for these types.
//
// Invariant: unknown is never zero. A number that is not known is an error, so that replicas hold.
package autoscale
