package transport

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/workpulling/workpulling/runtime/jobid"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// Authenticator identifies and authorises a peer by its bearer token. It refuses with a *Refusal.
// Any other error reaches the peer as protocol.RefusedUnavailable, "retry later" (B-091).
type Authenticator interface {
	// AuthenticateWorker returns the token's pod, if that may work for this flow.
	AuthenticateWorker(ctx context.Context, token string) (protocol.WorkerIdentity, error)
	// AuthenticateSubmitter returns the token's user, if that may apply verb (see Verbs) to this
	// flow's jobs.
	AuthenticateSubmitter(ctx context.Context, token, verb string) (Submitter, error)
}

// IncarnationAuthenticator is an optional extension of Authenticator. All processes (incarnations)
// of a pod have the same token, so the token cannot tell the current one from its predecessor.
type IncarnationAuthenticator interface {
	// AuthenticateIncarnation decides whether the process with bootNonce may act for an
	// authenticated worker. It is called at each registration, and fails like AuthenticateWorker.
	AuthenticateIncarnation(ctx context.Context, worker protocol.WorkerIdentity, bootNonce string) error
}

// Submitter is an authenticated and authorised caller of the intake.
type Submitter struct {
	// Subject is the Kubernetes user name, such as system:serviceaccount:shop:orders. For a
	// Neighbour it is the name of a ServiceAccount in the flow's namespace.
	Subject string
	// Neighbour means that the caller has no token. It was admitted because its address belongs to
	// a pod that runs as Subject.
	Neighbour bool
	// Member means that the caller is another producer replica of the flow. It may name the
	// Neighbour whose request it relays.
	Member bool
	// App means that the caller is part of the flow's app, whose accounts share ids, batches and jobs.
	App bool
}

const jointPrefix = jobid.AppScope + "/"

// Owner returns the name under which the submitter stores new jobs and batches.
func (s Submitter) Owner() string {
	if s.App {
		return jobid.AppScope
	}
	return s.Account()
}

// JointOwner returns the owner of a job that belongs to both the submitter and the flow's app.
func (s Submitter) JointOwner() string {
	if s.App {
		return jobid.AppScope
	}
	return jointPrefix + s.Account()
}

// Owns reports whether the jobs and batches of an owner are the submitter's. An account that has joined
// the app keeps those from before.
func (s Submitter) Owns(owner string) bool {
	account, isJoint := strings.CutPrefix(owner, jointPrefix)
	isOfApp := owner == jobid.AppScope || isJoint
	return isOfApp && s.App || account != "" && account == s.Account()
}

// CheckChosenID refuses an id in the form that the flow gives to the jobs of another owner. Otherwise one
// tenant could occupy another's id.
func (s Submitter) CheckChosenID(id string) error {
	if scope, scoped := jobid.Scope(id); scoped && !s.Owns(scope) {
		return fmt.Errorf("%w: an id that begins with %q is not the caller's to choose; if you make an id from another job's, put your own text first",
			protocol.ErrInvalid, jobid.Separator+scope+jobid.Separator)
	}
	return nil
}

// maxOwnerBytes is the longest name of a submitter that a queue stores.
const maxOwnerBytes = 4096

// Account returns the name of the submitter by itself. Different callers have different names, and none
// contains "|".
//
// A percent sign that starts no escape cannot come from a user name. So a caller without a token
// never shares a name with the holder of one, not even of the same ServiceAccount.
func (s Submitter) Account() string {
	name := subjectEscape.Replace(s.Subject)
	switch {
	case s.Neighbour:
		return "%neighbour:" + name
	case len(name) > maxOwnerBytes:
		return fmt.Sprintf("%%long:%x", sha256.Sum256([]byte(name)))
	case name == "sha256": // reserved: it takes the place of the owner in hashed message ids
		return "%" + name
	}
	return name
}

// subjectEscape removes the separator "|" from user names such as auth0|1234.
var subjectEscape = strings.NewReplacer("%", "%25", "|", "%7C")
