package jobs

import (
	"context"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/transport"
)

// Rights are verbs on workpullingflows/jobs. Any one of them admits a caller to an operation.
type Rights []string

// The rights of each operation. With create alone, a caller reaches only the jobs that it submitted.
// That verb comes first, because a submitter's permission is cached and survives an outage.
var (
	ToGetCapabilities = Rights{transport.VerbCreate, transport.VerbGet}
	ToReplace         = Rights{transport.VerbCreate}
	ToCompare         = Rights{transport.VerbCreate}
	ToSubmitUnique    = Rights{transport.VerbCreate}
	ToLookUp          = Rights{transport.VerbGet}
	ToList            = Rights{transport.VerbBrowse}
	ToReadPayload     = Rights{transport.VerbReadPayload}
	ToReadResult      = Rights{transport.VerbCreate, transport.VerbReadResult}
	ToCancel          = Rights{transport.VerbCreate, transport.VerbCancel}
	ToCancelMany      = Rights{transport.VerbCancel}
	ToRetry           = Rights{transport.VerbCreate, transport.VerbUpdate}
	ToRun             = Rights{transport.VerbRun}
	ToErase           = Rights{transport.VerbErase}

	ToAddToBatch = Rights{transport.VerbCreate}
	ToGetBatch   = Rights{transport.VerbCreate, transport.VerbGet}
	ToCloseBatch = ToCancel

	ToListDeadLetters = Rights{transport.VerbList}
	ToReadDeadLetter  = Rights{transport.VerbRead}
	ToRedrive         = Rights{transport.VerbUpdate}
	ToDrop            = Rights{transport.VerbDelete}
	ToListOrphans     = Rights{transport.VerbList}
	ToAcceptOrphan    = Rights{transport.VerbUpdate}
	ToListAudit       = Rights{transport.VerbList}
)

// Identify returns the sender of one request if it has a verb, and otherwise a *transport.Refusal.
type Identify func(ctx context.Context, verb string) (transport.Submitter, error)

// Caller is the admitted sender of one request.
type Caller struct {
	transport.Submitter
	admittedBy string
	identify   Identify
}

// Admit returns the caller if it has one of the rights.
func (rights Rights) Admit(ctx context.Context, identify Identify) (Caller, error) {
	var refusal *transport.Refusal
	for _, verb := range rights {
		who, err := identify(ctx, verb)
		if err == nil {
			return Caller{Submitter: who, admittedBy: verb, identify: identify}, nil
		}
		if refusal == nil || refusal.Label == transport.LabelForbidden { // "retry later" outweighs "no"
			refusal = transport.AsRefusal(err)
		}
		if refusal.Label != transport.LabelForbidden && refusal.Label != transport.LabelUnavailable {
			break // no verb helps an invalid token
		}
	}
	return Caller{}, refusal
}

// check returns a *transport.Refusal unless the caller has a verb.
func (c Caller) check(ctx context.Context, verb string) error {
	if verb == c.admittedBy {
		return nil
	}
	// A producer's own token stands for a caller without one, whatever RBAC grants its account.
	if (c.Neighbour || c.Member) && !Tokenless(verb) {
		return NeedsToken(verb)
	}
	if _, err := c.identify(ctx, verb); err != nil {
		return transport.AsRefusal(err)
	}
	return nil
}

// CheckFlowScope refuses the ids of the flow's app to a caller that may not list the flow's jobs.
func (c Caller) CheckFlowScope(ctx context.Context) error {
	if c.App {
		return nil
	}
	return c.check(ctx, transport.VerbBrowse)
}

// audit returns the text of an audit line: who decided, and why.
func (c Caller) audit(reason string) string {
	if reason == "" {
		return "by " + c.Subject
	}
	return "by " + c.Subject + ": " + protocol.ClipReason(reason)
}

// Tokenless reports whether a caller without a token can have a verb. Such a caller is the app in a
// producer's pod, or a pod of a trusted namespace.
func Tokenless(verb string) bool { return verb == transport.VerbCreate || verb == transport.VerbGet }

// TokenlessHop is the value of the hop header when a standby relays under its own token.
const TokenlessHop = "tokenless"

// NeedsToken refuses a verb to a caller without a token.
func NeedsToken(verb string) *transport.Refusal {
	return &transport.Refusal{
		Code: protocol.RefusedIdentity, Label: transport.LabelForbidden,
		Reason: "the verb " + verb + " on workpullingflows/jobs needs a token, presented over TLS",
	}
}
