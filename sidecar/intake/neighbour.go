package intake

import (
	"context"
	"errors"
	"net/http"
	"net/netip"
	"time"

	"github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/transport"
)

// Neighbours decides who may submit without a token, where a flow trusts its namespace; *fencing.Neighbours is one.
type Neighbours interface {
	// Trusted says whether anybody may; it may change.
	Trusted() bool
	// Admit returns as whom a caller from an address submits, or a *transport.Refusal.
	Admit(ctx context.Context, address netip.Addr) (transport.Submitter, error)
}

// headerNeighbour names the account of a tokenless caller that a standby has admitted. It is trusted
// only with the token of one of the flow's producers.
const headerNeighbour = "Workpulling-Neighbour"

// identityTimeout bounds the check of one caller.
const identityTimeout = 5 * time.Second

// byAddress reports whether a request is authenticated by its source address. One with a token never
// is, even if the token is invalid. Nor is a relayed one, which has the standby's address.
func (i *Intake) byAddress(r *http.Request, verb string) bool {
	_, presented := r.Header["Authorization"]
	_, passedOn := r.Header[headerHop]
	return i.trusting() && jobs.Tokenless(verb) && !presented && !passedOn
}

func (i *Intake) trusting() bool {
	return i.options.Neighbours != nil && i.options.Neighbours.Trusted()
}

// caller says who sends a request that came over the network.
func (i *Intake) caller(ctx context.Context, r *http.Request, verb string) (transport.Submitter, error) {
	ctx, cancel := context.WithTimeout(ctx, identityTimeout)
	defer cancel()
	if i.byAddress(r, verb) {
		return i.neighbour(ctx, r)
	}
	if !jobs.Tokenless(verb) && r.Header.Get(headerHop) == jobs.TokenlessHop {
		return transport.Submitter{}, jobs.NeedsToken(verb)
	}
	token, err := transport.ParseBearer(r.Header.Get("Authorization"))
	if err != nil {
		return transport.Submitter{}, err
	}
	submitter, err := i.options.Authorizer.AuthenticateSubmitter(ctx, token, verb)
	if err != nil {
		return transport.Submitter{}, transport.AsRefusal(err)
	}
	if account := r.Header.Get(headerNeighbour); account != "" && submitter.Member {
		return i.relayedNeighbour(account)
	}
	return submitter, nil
}

// neighbour authenticates a caller by its address.
func (i *Intake) neighbour(ctx context.Context, r *http.Request) (transport.Submitter, error) {
	from, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		return transport.Submitter{}, &transport.Refusal{
			Code: protocol.RefusedIdentity, Label: transport.LabelAddressUnknown, Reason: "the caller has no address: present a ServiceAccount token",
		}
	}
	return i.options.Neighbours.Admit(ctx, from.Addr())
}

// relayedNeighbour accepts a tokenless caller that a standby has admitted, provided that this
// producer trusts the namespace too.
func (i *Intake) relayedNeighbour(account string) (transport.Submitter, error) {
	if !i.trusting() {
		return transport.Submitter{}, &transport.Refusal{
			Code: protocol.RefusedIdentity, Label: transport.LabelTokenMissing,
			Reason: "the producer that owns the queue asks for a ServiceAccount token as \"Authorization: Bearer\"",
		}
	}
	return transport.Submitter{Subject: account, Neighbour: true}, nil
}

// relayRemote relays a request from the network if this process stands by. A tokenless caller is
// authenticated here, where its address is visible, and relayed under this pod's token.
func (i *Intake) relayRemote(w http.ResponseWriter, r *http.Request, verb string) bool {
	if !i.byAddress(r, verb) {
		return i.relayIfStandby(w, r, nil)
	}
	return i.relayIfStandby(w, r, func(header http.Header) error {
		ctx, cancel := context.WithTimeout(r.Context(), identityTimeout)
		defer cancel()
		by, err := i.neighbour(ctx, r)
		if err != nil {
			return err
		}
		header.Set(headerNeighbour, by.Subject)
		return i.options.Relay.ownToken(header)
	})
}

// credentialProblem explains why no credential was available to relay a request.
func (i *Intake) credentialProblem(err error) problem {
	refusal, ok := errors.AsType[*transport.Refusal](err)
	if !ok {
		return relayFailed()
	}
	i.options.OnRefusal(refusal)
	return problemOf(refusal)
}
