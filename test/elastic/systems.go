package main

import (
	_ "embed"
	"strings"
	"text/template"
)

// maxPods is every system's limit on pods that are not terminating.
const maxPods = 6

// The kinds of workload.
const (
	kindPool       = "WorkerPool"
	kindDeployment = "Deployment"
	kindJob        = "Job"
)

// system is one way to run the jobs.
type system struct {
	// Name is also that of the system's namespace and RabbitMQ queue.
	Name, Title      string
	APIVersion, Kind string
	// Mode is the argument of the worker program.
	Mode string
	// GraceSeconds is the pod's termination grace period. 0 leaves the default.
	GraceSeconds int
	// HPA says that a HorizontalPodAutoscaler scales the system. A pool without one has spec.autoscaling.
	HPA bool
	// KEDA says that KEDA scales the Deployment from zero, by the length of its queue.
	KEDA bool
	// LoadSeconds is how long the worker program takes to start.
	LoadSeconds int
	// DefaultDelay leaves out a pool's scaleDownDelaySeconds, which is otherwise 0.
	DefaultDelay bool
	// TargetSeconds is a pool's wait target.
	TargetSeconds int
	// PodLimit and Trace, if set, replace maxPods and the run's trace.
	PodLimit int
	Trace    *trace
	// BreakFirstWorker makes the pod that starts the first job fail every job.
	BreakFirstWorker bool
	// MaxAttempts, if set, makes RabbitMQ dead-letter a message that has failed so often.
	MaxAttempts int
}

var (
	autoscalingPool = system{Name: "autoscaling", Title: "WorkerPool, built-in autoscaling", Kind: kindPool, Mode: "http"}
	tunedDeployment = system{Name: "tuned", Title: "Deployment, tuned", APIVersion: "apps/v1", Kind: kindDeployment, Mode: "consume", GraceSeconds: 120, HPA: true}
)

var allSystems = []system{
	autoscalingPool,
	{Name: "pool", Title: "WorkerPool, HPA", APIVersion: "workpulling.dev/v1alpha1", Kind: kindPool, Mode: "http", HPA: true},
	{Name: "deployment", Title: "Deployment, default grace", APIVersion: "apps/v1", Kind: kindDeployment, Mode: "consume", HPA: true},
	tunedDeployment,
	{Name: "job", Title: "Job per message", Kind: kindJob, Mode: "once", GraceSeconds: 120},
}

// manifestValues are what the templates of a system read.
type manifestValues struct {
	system
	Image, Program, Recorder, Broker, Management string
	Version, MaxPods, WindowSeconds              int
}

//go:embed manifests.yaml.tmpl
var manifestText string

var manifests = template.Must(template.New("").Parse(manifestText))

func render[T any](name string, values T) (string, error) {
	var text strings.Builder
	err := manifests.ExecuteTemplate(&text, name, values)
	return text.String(), err
}
