package fencing

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/workpulling/workpulling/runtime/transport"
)

// addressedPod is the part of a pod that identifying a caller by address needs.
type addressedPod struct {
	metav1.ObjectMeta // only namespace, name, UID and resource version

	account     string
	addresses   []netip.Addr
	hostNetwork bool // its addresses are those of its node
	terminating bool
	finished    bool // its phase is Succeeded or Failed
}

func newAddressedPod(pod *unstructured.Unstructured) *addressedPod {
	out := &addressedPod{
		Namespace: pod.GetNamespace(), Name: pod.GetName(), UID: pod.GetUID(), ResourceVersion: pod.GetResourceVersion(),
		terminating: pod.GetDeletionTimestamp() != nil,
	}
	account, _, _ := unstructured.NestedString(pod.Object, "spec", "serviceAccountName")
	out.account = cmp.Or(account, "default")
	out.hostNetwork, _, _ = unstructured.NestedBool(pod.Object, "spec", "hostNetwork")
	phase, _, _ := unstructured.NestedString(pod.Object, "status", "phase")
	out.finished = phase == string(corev1.PodSucceeded) || phase == string(corev1.PodFailed)
	primary, _, _ := unstructured.NestedString(pod.Object, "status", "podIP")
	out.addAddress(primary)
	podIPs, _, _ := unstructured.NestedSlice(pod.Object, "status", "podIPs")
	for _, podIP := range podIPs {
		if entry, ok := podIP.(map[string]any); ok {
			text, _ := entry["ip"].(string)
			out.addAddress(text)
		}
	}
	return out
}

func (p *addressedPod) addAddress(text string) {
	if address, err := netip.ParseAddr(text); err == nil && !slices.Contains(p.addresses, normalizeAddress(address)) {
		p.addresses = append(p.addresses, normalizeAddress(address))
	}
}

// isReplicaOf reports whether the pod runs as a replica of statefulSet. It goes by the name, because
// a running pod can lose its labels and its owner.
func (p *addressedPod) isReplicaOf(statefulSet string) bool {
	ordinal, found := strings.CutPrefix(p.Name, statefulSet+"-")
	_, err := strconv.ParseUint(ordinal, 10, 32)
	return found && err == nil && !p.finished
}

// normalizeAddress makes addresses comparable: a dual-stack listener reports IPv4 mapped into IPv6.
func normalizeAddress(address netip.Addr) netip.Addr { return address.Unmap().WithZone("") }

// canBePodAddress excludes the loopback, which port-forward uses, and all that is not global unicast.
func canBePodAddress(address netip.Addr) bool {
	return address.IsGlobalUnicast() && address != istioInboundIPv6
}

// istioInboundIPv6 is the IPv6 counterpart of 127.0.0.6. It is outside the loopback range.
var istioInboundIPv6 = netip.MustParseAddr("::6")

// refuseProxyAddress refuses an address that a proxy uses for callers of every namespace.
func refuseProxyAddress(address netip.Addr) *transport.Refusal {
	return refuse(transport.LabelAddressUnknown, retryLater, "the connection comes from "+normalizeAddress(address).String()+
		", which hides the caller, as a service mesh's sidecar and port-forward do: "+
		"present a ServiceAccount token, or exclude the intake's port from the mesh")
}

// classifyAddress returns the only one of pods that is live, in the namespace and has the address.
// A node's address is refused even if a live pod also claims it, because all on the node share it.
func classifyAddress(address netip.Addr, namespace string, pods []*addressedPod) (*addressedPod, *transport.Refusal) {
	address = normalizeAddress(address)
	var live *addressedPod
	var shared, hostNetwork, terminating, finished bool
	for _, pod := range pods {
		switch {
		case pod.Namespace != namespace || !slices.Contains(pod.addresses, address):
		case pod.finished:
			finished = true
		case pod.hostNetwork:
			hostNetwork = true
		case pod.terminating:
			terminating = true
		default:
			shared = shared || live != nil && live.UID != pod.UID
			live = pod
		}
	}
	const remedy = "; other callers must present a ServiceAccount token"
	switch {
	case !canBePodAddress(address):
		// Istio's sidecar connects from 127.0.0.6 or ::6 for callers of every namespace.
		return nil, refuseProxyAddress(address)
	case hostNetwork:
		return nil, refuse(transport.LabelAddressHost, retryLater, "the address belongs to a node, and everything on that node shares it"+remedy)
	case shared:
		return nil, refuse(transport.LabelAddressShared, retrySoon, "several live pods report this address")
	case live != nil:
		return live, nil
	case terminating:
		return nil, refuse(transport.LabelAddressTerminating, retryLater, "the pod with the address is being deleted"+remedy)
	case finished:
		return nil, refuse(transport.LabelAddressFinished, retryLater, "the pod with the address has ended"+remedy)
	}
	return nil, refuse(transport.LabelAddressUnknown, retrySoon, "no live pod of namespace "+namespace+" has the address yet"+remedy)
}
