// Package access defines the roles through which people reach producers. The operator keeps an
// account for each role in every namespace with a flow, and the package client requests its tokens.
package access

import "github.com/workpulling/workpulling/runtime/transport"

// Role is a set of rights. Each role includes those before it in Roles.
type Role string

const (
	Viewer    Role = "viewer"
	Submitter Role = "submitter"
	Admin     Role = "admin"
)

// Roles returns all roles, the least privileged first.
func Roles() []Role { return []Role{Viewer, Submitter, Admin} }

// Name returns the name of the role's ServiceAccount, and of the ClusterRole that people are bound to.
func (r Role) Name() string { return "workpulling-" + string(r) }

// Verbs returns the verbs of the role's account on workpullingflows/jobs.
func (r Role) Verbs() []string {
	viewer := []string{transport.VerbGet, transport.VerbList, transport.VerbBrowse}
	switch r {
	case Viewer:
		return viewer
	case Submitter:
		return append(viewer, transport.VerbCreate)
	default:
		return transport.Verbs()
	}
}
