package certs

import (
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"
)

// certManagerGroup is the API group of cert-manager and its built-in issuers.
const certManagerGroup = "cert-manager.io"

// IssuerRef names a cert-manager issuer. The zero value means that the operator's own CA signs.
type IssuerRef struct {
	Group, Kind, Name string
}

// ParseIssuerRef parses <kind>[.<group>]/<name>. The group defaults to cert-manager.io, and an
// empty text gives the zero value.
func ParseIssuerRef(text string) (IssuerRef, error) {
	if text == "" {
		return IssuerRef{}, nil
	}
	kindAndGroup, name, _ := strings.Cut(text, "/")
	kind, group, hasGroup := strings.Cut(kindAndGroup, ".")
	if !hasGroup {
		group = certManagerGroup
	}
	ref := IssuerRef{Group: group, Kind: kind, Name: name}
	switch {
	case kind == "" || len(validation.IsDNS1123Subdomain(name)) > 0 || len(validation.IsDNS1123Subdomain(group)) > 0:
		return IssuerRef{}, fmt.Errorf("%q does not name an issuer as <kind>[.<group>]/<name>, such as ClusterIssuer/workpulling", text)
	case group == certManagerGroup && kind != "Issuer" && kind != "ClusterIssuer":
		return IssuerRef{}, fmt.Errorf("%q names no kind of issuer of %s: there are Issuer and ClusterIssuer", text, certManagerGroup)
	}
	return ref, nil
}

// String returns the form that ParseIssuerRef reads, always with the group.
func (r IssuerRef) String() string {
	if r == (IssuerRef{}) {
		return ""
	}
	return r.Kind + "." + r.Group + "/" + r.Name
}
