// Package crd holds the CustomResourceDefinitions for programs that validate objects without an API server.
// This package is plumbing; most programs need only the packages workpulling and client.
package crd

import _ "embed"

// WorkPullingFlow, WorkerPool and JobSource are the generated definitions, as YAML.
var (
	//go:embed bases/workpulling.dev_workpullingflows.yaml
	WorkPullingFlow []byte
	//go:embed bases/workpulling.dev_workerpools.yaml
	WorkerPool []byte
	//go:embed bases/workpulling.dev_jobsources.yaml
	JobSource []byte
)
