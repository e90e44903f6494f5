// Package mesh holds the pod annotations that Istio and Linkerd read. They have no effect on a
// cluster without these meshes.
package mesh

import (
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// IstioExcludedPorts lists, with commas, the inbound ports that bypass Istio's proxy.
const IstioExcludedPorts = "traffic.sidecar.istio.io/excludeInboundPorts"

const (
	linkerdNativeSidecar = "config.alpha.linkerd.io/proxy-enable-native-sidecar"
	linkerdExitDelay     = "config.alpha.linkerd.io/proxy-wait-before-exit-seconds"
)

// linkerdOverrides are the annotations by which a template decides how Linkerd's proxy stops.
var linkerdOverrides = []string{
	linkerdNativeSidecar, linkerdExitDelay,
	"config.beta.linkerd.io/proxy-enable-native-sidecar", "config.linkerd.io/proxy-enable-native-sidecar",
}

// DefaultAnnotations are those of every pod unless its template, which may be nil, sets them. A
// mesh's proxy must start before the runtime, and it must outlive a drain.
func DefaultAnnotations(template *corev1.PodTemplateSpec) map[string]string {
	annotations := map[string]string{"sidecar.istio.io/nativeSidecar": "true"}
	if template == nil || !slices.ContainsFunc(linkerdOverrides, func(key string) bool { return template.Annotations[key] != "" }) {
		annotations[linkerdNativeSidecar] = "true"
		// Linkerd fails to inject a native sidecar that inherits a delay from the namespace or the mesh.
		annotations[linkerdExitDelay] = "0"
	}
	return annotations
}

// BypassesIstio reports whether template, which may be nil, takes an inbound port out of the mesh.
func BypassesIstio(template *corev1.PodTemplateSpec, port int) bool {
	if template == nil {
		return false
	}
	ports := strings.Split(strings.ReplaceAll(template.Annotations[IstioExcludedPorts], " ", ""), ",")
	return slices.Contains(ports, strconv.Itoa(port))
}
