package runtimeconfig

import (
	"encoding/json"
	"fmt"
	"strings"
)

const (
	// EnvProbes gives a worker's sidecar the []ContainerProbes of its pod. Probes are part of the
	// template, so they cannot go into the ConfigMap, which all revisions of a pool share.
	EnvProbes = "WORKPULLING_PROBES"
	// EnvProbeHost gives the pod's IP address to a network probe that runs in an app's container.
	EnvProbeHost = "WORKPULLING_PROBE_HOST"
	// EnvStartupSocket names the socket that `sidecar install-prestop` waits for. It is no flag,
	// because an older runtime image would refuse one.
	EnvStartupSocket = "WORKPULLING_STARTUP_SOCKET"
	// ProbeSocket is where probes that run in an app's container report to the sidecar.
	ProbeSocket = RunDir + "/probe.sock"
)

// ContainerProbes are the probes that a container must pass before its worker takes jobs.
type ContainerProbes struct {
	Container string `json:"container"`
	Startup   *Probe `json:"startup,omitempty"`
	Readiness *Probe `json:"readiness,omitempty"`
}

// ProbeKind is the mechanism of a probe.
type ProbeKind string

// The mechanisms of Kubernetes, and ProbeReported for a probe whose results arrive on ProbeSocket.
const (
	ProbeHTTP     ProbeKind = "httpGet"
	ProbeTCP      ProbeKind = "tcpSocket"
	ProbeGRPC     ProbeKind = "grpc"
	ProbeExec     ProbeKind = "exec"
	ProbeReported ProbeKind = "reported"
)

// Probe is a Kubernetes probe with its defaults applied and its port resolved to a number.
type Probe struct {
	Kind    ProbeKind           `json:"kind"`
	Host    string              `json:"host,omitempty"`
	Port    int32               `json:"port,omitempty"`
	TLS     bool                `json:"tls,omitempty"`
	H2C     bool                `json:"h2c,omitempty"`
	Path    string              `json:"path,omitempty"`
	Headers map[string][]string `json:"headers,omitempty"`
	Service string              `json:"service,omitempty"`
	Command []string            `json:"command,omitempty"`

	InitialDelaySeconds int32 `json:"initialDelaySeconds,omitempty"`
	TimeoutSeconds      int32 `json:"timeoutSeconds,omitempty"`
	PeriodSeconds       int32 `json:"periodSeconds,omitempty"`
	SuccessThreshold    int32 `json:"successThreshold,omitempty"`
	FailureThreshold    int32 `json:"failureThreshold,omitempty"`
}

// MarshalProbes encodes probes for a variable or an argument of a container. Dollar signs are
// escaped, because the kubelet expands $(NAME) in both.
func MarshalProbes[T ContainerProbes | []ContainerProbes](probes T) (string, error) {
	raw, err := json.Marshal(probes)
	if err != nil {
		return "", fmt.Errorf("encoding the app's probes: %w", err)
	}
	return strings.ReplaceAll(string(raw), "$", `\u0024`), nil
}
