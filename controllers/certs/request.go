package certs

import (
	"context"
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/controllers/children"
	"github.com/workpulling/workpulling/controllers/internal/usermetadata"
)

// Outside is an external issuer, reached through the CertificateRequests of cert-manager.
type Outside struct {
	Ref IssuerRef
	// Client must not read from a cache: watching a kind that is not installed stops the operator.
	Client client.Client
}

type requestPhase int

const (
	requestAbsent requestPhase = iota
	requestPending
	requestFailed
	requestIssued
)

// requestStatus is the state of a CertificateRequest.
type requestStatus struct {
	phase          requestPhase
	message        string // why there is no certificate
	needsAttention bool   // an administrator probably has to act
	failedAt       time.Time
	cert, roots    []byte // PEM, once issued
}

// maxCommonNameLength is the limit of RFC 5280.
const maxCommonNameLength = 64

func newCSR(hosts []string, key crypto.Signer) ([]byte, error) {
	template := &x509.CertificateRequest{DNSNames: hosts}
	// Peers verify only the DNS names, but some issuers require a common name too.
	if len(hosts[0]) <= maxCommonNameLength {
		template.Subject = pkix.Name{CommonName: hosts[0]}
	}
	der, err := x509.CreateCertificateRequest(rand.Reader, template, key)
	if err != nil {
		return nil, fmt.Errorf("making a signing request: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der}), nil
}

func emptyRequest(s Serving) *unstructured.Unstructured {
	obj := &unstructured.Unstructured{}
	obj.SetAPIVersion(certManagerGroup + "/v1")
	obj.SetKind("CertificateRequest")
	obj.SetNamespace(s.Namespace)
	obj.SetName(s.Entry)
	return obj
}

// ensureRequest returns the status of the request for key, which it creates if necessary.
func (o *Outside) ensureRequest(ctx context.Context, s Serving, key crypto.Signer) (requestStatus, error) {
	status, err := o.readOrDiscardRequest(ctx, s, key)
	if err == nil && status.phase == requestAbsent {
		status = requestStatus{phase: requestPending, message: o.Ref.String() + " was asked"}
		err = o.createRequest(ctx, s, key)
	}
	if err != nil {
		return statusFromError(ctx, err)
	}
	return status, nil
}

func (o *Outside) createRequest(ctx context.Context, s Serving, key crypto.Signer) error {
	csr, err := newCSR(s.Hosts, key)
	if err != nil {
		return err
	}
	obj := emptyRequest(s)
	children.Mark(obj)
	usermetadata.Inherit(obj, s.Inherited)
	obj.SetOwnerReferences([]metav1.OwnerReference{s.Owner})
	obj.Object["spec"] = map[string]any{
		"request":   base64.StdEncoding.EncodeToString(csr),
		"duration":  leafLifetime.String(),
		"usages":    []any{"digital signature", "server auth"},
		"issuerRef": map[string]any{"group": o.Ref.Group, "kind": o.Ref.Kind, "name": o.Ref.Name},
	}
	return client.IgnoreAlreadyExists(o.Client.Create(ctx, obj))
}

// readOrDiscardRequest returns the status of the request for key. An outdated request of ours is
// deleted, because its spec is immutable, and reported as absent. Another owner's is left alone.
func (o *Outside) readOrDiscardRequest(ctx context.Context, s Serving, key crypto.Signer) (requestStatus, error) {
	obj := emptyRequest(s)
	err := o.Client.Get(ctx, client.ObjectKeyFromObject(obj), obj)
	switch {
	case apierrors.IsNotFound(err):
		return requestStatus{}, nil
	case err != nil:
		return requestStatus{}, err
	case len(obj.GetOwnerReferences()) == 0 && obj.GetLabels()[children.LabelManagedBy] == children.ManagedBy:
		// A request restored from a backup has lost its owner and its status.
		return requestStatus{}, client.IgnoreNotFound(o.Client.Delete(ctx, obj, client.Preconditions{UID: ptr.To(obj.GetUID())}))
	case !slices.ContainsFunc(obj.GetOwnerReferences(), func(owner metav1.OwnerReference) bool { return owner.UID == s.Owner.UID }):
		return requestStatus{}, &children.NameConflictError{Kind: obj.GetKind(), Name: obj.GetName()}
	case obj.GetDeletionTimestamp() != nil:
		return requestStatus{phase: requestPending, message: "the former request is being deleted"}, nil
	case !o.matches(obj, s, key):
		return requestStatus{}, client.IgnoreNotFound(o.Client.Delete(ctx, obj, client.Preconditions{UID: ptr.To(obj.GetUID())}))
	}
	return statusOf(obj), nil
}

// matches reports whether a request names this issuer, key and hosts.
func (o *Outside) matches(obj *unstructured.Unstructured, s Serving, key crypto.Signer) bool {
	ref, _, _ := unstructured.NestedStringMap(obj.Object, "spec", "issuerRef")
	if (IssuerRef{Group: ref["group"], Kind: ref["kind"], Name: ref["name"]}) != o.Ref {
		return false
	}
	block, _ := pem.Decode(bytesAt(obj, "spec", "request"))
	if block == nil {
		return false
	}
	csr, err := x509.ParseCertificateRequest(block.Bytes)
	if err != nil {
		return false
	}
	publicKey, ok := csr.PublicKey.(interface{ Equal(crypto.PublicKey) bool })
	return ok && publicKey.Equal(key.Public()) && slices.Equal(csr.DNSNames, s.Hosts)
}

// bytesAt decodes a base64 field. It returns no bytes if the field is missing or malformed.
func bytesAt(obj *unstructured.Unstructured, path ...string) []byte {
	text, _, _ := unstructured.NestedString(obj.Object, path...)
	decoded, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return nil
	}
	return decoded
}

// statusOf interprets the conditions of a request. A denial takes precedence over a certificate.
func statusOf(obj *unstructured.Unstructured) requestStatus {
	conditions, _, _ := unstructured.NestedSlice(obj.Object, "status", "conditions")
	reasons, messages := map[string]string{}, map[string]string{} // by "<type>=<status>"
	for _, item := range conditions {
		c, _ := item.(map[string]any)
		kind, _ := c["type"].(string)
		status, _ := c["status"].(string)
		reason, _ := c["reason"].(string)
		reasons[kind+"="+status] = reason
		messages[kind+"="+status], _ = c["message"].(string)
	}
	name := obj.GetKind() + " " + obj.GetName()
	failure := func(what, message string) requestStatus {
		text, _, _ := unstructured.NestedString(obj.Object, "status", "failureTime")
		failedAt, err := time.Parse(time.RFC3339, text)
		if err != nil {
			failedAt = obj.GetCreationTimestamp().Time
		}
		return requestStatus{phase: requestFailed, needsAttention: true, failedAt: failedAt, message: fmt.Sprintf("%s %s: %s", name, what, message)}
	}
	cert := bytesAt(obj, "status", "certificate")
	for _, refusal := range []struct{ condition, what string }{{"Denied=True", "was denied"}, {"InvalidRequest=True", "is invalid"}} {
		if _, found := reasons[refusal.condition]; found {
			return failure(refusal.what, messages[refusal.condition])
		}
	}
	if _, ready := reasons["Ready=True"]; ready && len(cert) > 0 {
		return requestStatus{phase: requestIssued, cert: cert, roots: bytesAt(obj, "status", "ca")}
	}
	switch message, notReady := messages["Ready=False"]; {
	case reasons["Ready=False"] == "Failed" || reasons["Ready=False"] == "Denied":
		return failure("failed", message)
	case notReady:
		return requestStatus{phase: requestPending, message: name + " is not ready: " + message}
	}
	return requestStatus{phase: requestPending, message: name + " has no answer from cert-manager, or waits for an approval"}
}

// statusFromError turns a failed API call into a pending status, so that the rest of the reconcile
// still runs. It returns an error only if ctx has ended or the namespace is being deleted.
func statusFromError(ctx context.Context, err error) (requestStatus, error) {
	conflict := (*children.NameConflictError)(nil)
	switch {
	case ctx.Err() != nil || children.NamespaceTerminating(err):
		return requestStatus{}, fmt.Errorf("asking for a certificate: %w", err)
	case meta.IsNoMatchError(err) || apierrors.IsNotFound(err):
		return requestStatus{phase: requestPending, needsAttention: true, message: "cert-manager is not installed: the cluster has no CertificateRequest of " + certManagerGroup + "/v1"}, nil
	case errors.As(err, &conflict):
		return requestStatus{phase: requestPending, needsAttention: true, message: conflict.Error()}, nil
	}
	return requestStatus{phase: requestPending, needsAttention: true, message: "asking for a certificate: " + err.Error()}, nil
}
