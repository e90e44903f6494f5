package transport

import (
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// Label classifies a refusal. Labels are metric values, so they are a small, fixed set (B-082).
type Label string

const (
	LabelTokenMissing         Label = "token-missing"                // no bearer token
	LabelTokenInvalid         Label = "token-invalid"                // not a token of this cluster, or tampered with
	LabelTokenExpired         Label = "token-expired"                // expired
	LabelTokenAudience        Label = "token-audience"               // issued for another audience
	LabelTokenIssuer          Label = "token-issuer"                 // not from this cluster's issuer
	LabelTokenKey             Label = "token-key"                    // signed with an unknown key
	LabelTokenSignature       Label = "token-signature"              // the signature is wrong
	LabelTokenLegacy          Label = "token-legacy"                 // from a Secret, without audience or expiry
	LabelTokenDefaultAudience Label = "token-default-audience"       // issued for the API server
	LabelTokenUnbound         Label = "token-unbound"                // not bound to a pod
	LabelPodDeleted           Label = "pod-deleted"                  // bound to an object that is gone
	LabelPodUnknown           Label = "pod-unknown"                  // no such pod UID in the namespace
	LabelPodTerminating       Label = "pod-terminating"              // the pod is past its grace period
	LabelPodForeign           Label = "pod-foreign"                  // no pool of this flow owns the pod (B-083)
	LabelLeaseHeld            Label = "lease-held"                   // another process of the pod holds its Lease (B-087, B-089)
	LabelLeaseDeleted         Label = "lease-deleted"                // the pod's Lease was deleted under the process
	LabelLeaseMissing         Label = "lease-missing"                // the process does not hold its pod's Lease yet
	LabelServiceAccount       Label = "serviceaccount"               // ServiceAccount or namespace not allowed (B-267)
	LabelForbidden            Label = "forbidden"                    // authenticated, but not authorised
	LabelAddressUnknown       Label = "address-unknown"              // no token, and no live pod of the namespace has the address
	LabelAddressHost          Label = "address-host"                 // no token, and the address is that of a node
	LabelAddressShared        Label = "address-shared"               // no token, and several live pods report the address
	LabelAddressTerminating   Label = "address-terminating"          // no token, and the pod with the address is being deleted
	LabelAddressFinished      Label = "address-finished"             // no token, and the pod with the address has ended
	LabelAddressUnchecked     Label = "address-unchecked"            // no token, and the address cannot be looked up now
	LabelUnavailable          Label = "unavailable"                  // cannot decide now
	LabelCoolingDown          Label = "cooling-down"                 // too many malformed frames (B-204)
	LabelPeerMismatch         Label = "registration-of-another-peer" // the registration names another pod than the token (B-081)
)

// Refusal is the error that tells a peer why it is refused, and when it may try again.
type Refusal struct {
	Code       protocol.RefusalCode
	Label      Label
	Reason     string
	RetryAfter time.Duration
}

func (r *Refusal) Error() string { return fmt.Sprintf("%s (%s): %s", r.Code, r.Label, r.Reason) }

// AsRefusal returns the Refusal in err. Any other error becomes "try again", without its details.
func AsRefusal(err error) *Refusal {
	if refusal, ok := errors.AsType[*Refusal](err); ok {
		return refusal
	}
	return &Refusal{
		Code: protocol.RefusedUnavailable, Label: LabelUnavailable, RetryAfter: time.Second,
		Reason: "the identity cannot be checked now; try again",
	}
}

// Status returns the gRPC error with which to end the refused stream.
func (r *Refusal) Status() error {
	code := codes.Unauthenticated
	switch r.Label {
	case LabelUnavailable, LabelAddressUnchecked, LabelCoolingDown, LabelLeaseMissing:
		code = codes.Unavailable
	case LabelForbidden, LabelPodForeign, LabelServiceAccount, LabelPeerMismatch:
		code = codes.PermissionDenied
	default: // the caller's identity is not established
	}
	return status.Error(code, r.Error())
}
