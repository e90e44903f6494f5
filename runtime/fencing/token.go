package fencing

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	serviceaccounts "k8s.io/apiserver/pkg/authentication/serviceaccount"
	tokens "k8s.io/apiserver/pkg/authentication/token/jwt"
	"k8s.io/apiserver/pkg/authentication/user"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// legacyIssuer issues the tokens in Secrets, which have no audience and never expire.
const legacyIssuer = "kubernetes/serviceaccount"

// leeway is the clock skew that the API server also allows for a token's times.
const leeway = jwt.DefaultLeeway

// identity is the user that a verified token stands for.
type identity struct {
	user                      authenticationv1.UserInfo
	namespace, serviceAccount string // empty unless the user is a ServiceAccount
	podName, podUID           string // empty unless the token is bound to a pod
	// inApp is set only in the result of an access review.
	inApp bool
}

func (i identity) isPodIn(namespace string) bool { return i.namespace == namespace && i.podUID != "" }

// tokenStatus is the outcome of an offline check of a token.
type tokenStatus int

const (
	tokenOK              tokenStatus = iota
	tokenMalformed                   // not a signed JWT, or signed with an algorithm that no API server uses
	tokenUnknownKey                  // names a key that the set lacks
	tokenForged                      // the signature does not match the key that it names
	tokenLegacy                      // from a Secret
	tokenOtherIssuer                 // its issuer differs from that of our own token
	tokenOtherObject                 // bound to something other than a pod, which only a review can check
	tokenDefaultAudience             // for the API server, as every token is by default
	tokenOtherAudience               // for another service
	tokenExpired                     // by more than the leeway
	tokenNotYetValid                 // which means that a clock is wrong
	tokenBadClaims                   // signed, but without an expiry or a consistent ServiceAccount
)

type expectedClaims struct {
	issuer, audience string
	serverAudiences  []string // the API server's, which only refine the reason for a refusal
	now              time.Time
}

type objectReference struct {
	Name string `json:"name"`
	UID  string `json:"uid"`
}

// privateClaims are the claims that Kubernetes adds to a JWT.
type privateClaims struct {
	Kubernetes struct {
		Namespace         string           `json:"namespace"`
		ServiceAccount    objectReference  `json:"serviceaccount"`
		Pod               *objectReference `json:"pod"`
		Node              *objectReference `json:"node"`
		Secret            *objectReference `json:"secret"`
		ValidatingWebhook *objectReference `json:"validatingwebhookconfiguration"`
		MutatingWebhook   *objectReference `json:"mutatingwebhookconfiguration"`
	} `json:"kubernetes.io"`
}

// verifyToken checks a token's signature and claims offline. who and expires are set for tokenOK,
// and also for tokenExpired, which a worker may use if the kubelet could not renew it.
func verifyToken(token string, set *keySet, want expectedClaims) (who identity, expires time.Time, status tokenStatus) {
	parsed, err := jwt.ParseSigned(token, algorithms)
	if err != nil || len(parsed.Headers) != 1 {
		return identity{}, time.Time{}, tokenMalformed
	}
	var public jwt.Claims
	var private privateClaims
	if status := verifySignature(parsed, set, &public, &private); status != tokenOK {
		return identity{}, time.Time{}, status
	}
	status = checkClaims(public, private, want)
	if status != tokenOK && status != tokenExpired {
		return identity{}, time.Time{}, status
	}
	return identityOf(public, private), public.Expiry.Time(), status
}

// verifySignature decodes the claims into public and private if a key of the set signed them.
func verifySignature(token *jwt.JSONWebToken, set *keySet, public *jwt.Claims, private *privateClaims) tokenStatus {
	header := token.Headers[0]
	keys, known := set.find(header.KeyID, jose.SignatureAlgorithm(header.Algorithm))
	if !known {
		return tokenUnknownKey
	}
	for _, key := range keys {
		err := token.Claims(key.Key, public, private)
		switch {
		case err == nil:
			return tokenOK
		case !errors.Is(err, jose.ErrCryptoFailure) && !errors.Is(err, jose.ErrUnsupportedAlgorithm):
			return tokenBadClaims // signed, but the claims have unexpected types
		}
		*public, *private = jwt.Claims{}, privateClaims{}
	}
	return tokenForged
}

// checkClaims checks the times last, so that tokenExpired implies that all else is valid.
func checkClaims(public jwt.Claims, private privateClaims, want expectedClaims) tokenStatus {
	switch {
	case public.Issuer == legacyIssuer:
		return tokenLegacy
	case public.Issuer != want.issuer:
		return tokenOtherIssuer
	case !slices.Contains(public.Audience, want.audience):
		if overlap(public.Audience, want.serverAudiences) {
			return tokenDefaultAudience
		}
		return tokenOtherAudience
	case public.Expiry == nil:
		return tokenBadClaims
	}
	k := private.Kubernetes
	if k.Namespace == "" || k.ServiceAccount.Name == "" || k.ServiceAccount.UID == "" ||
		public.Subject != serviceaccounts.MakeUsername(k.Namespace, k.ServiceAccount.Name) {
		return tokenBadClaims
	}
	if k.Secret != nil || k.ValidatingWebhook != nil || k.MutatingWebhook != nil || k.Pod == nil && k.Node != nil {
		return tokenOtherObject
	}
	switch err := public.ValidateWithLeeway(jwt.Expected{Time: want.now}, leeway); {
	case errors.Is(err, jwt.ErrExpired):
		return tokenExpired
	case err != nil:
		return tokenNotYetValid
	}
	return tokenOK
}

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(one string) bool { return slices.Contains(b, one) })
}

// identityOf builds the identity that a TokenReview would return, so that RBAC treats both alike.
func identityOf(public jwt.Claims, private privateClaims) identity {
	k := private.Kubernetes
	account := serviceaccounts.ServiceAccountInfo{
		Namespace: k.Namespace, Name: k.ServiceAccount.Name, UID: k.ServiceAccount.UID, CredentialID: tokens.CredentialIDForJTI(public.ID),
	}
	if k.Pod != nil {
		account.PodName, account.PodUID = k.Pod.Name, k.Pod.UID
	}
	if k.Node != nil {
		account.NodeName, account.NodeUID = k.Node.Name, k.Node.UID
	}
	info := account.UserInfo()
	who := identity{
		user: authenticationv1.UserInfo{
			Username: info.GetName(), UID: info.GetUID(), Groups: append(slices.Clone(info.GetGroups()), user.AllAuthenticated),
			Extra: map[string]authenticationv1.ExtraValue{},
		},
		namespace: k.Namespace, serviceAccount: k.ServiceAccount.Name, podName: account.PodName, podUID: account.PodUID,
	}
	for name, values := range info.GetExtra() {
		who.user.Extra[name] = values
	}
	return who
}

// precheck rejects a token whose unverified claims already rule it out, which saves verifying it.
// Its tokenOK proves nothing: the token must still be verified.
func precheck(token, audience string, serverAudiences []string) tokenStatus {
	issuer, audiences := unverifiedClaims(token)
	switch {
	case issuer == legacyIssuer:
		return tokenLegacy
	case len(audiences) == 0 || slices.Contains(audiences, audience):
		return tokenOK
	case overlap(audiences, serverAudiences):
		return tokenDefaultAudience
	}
	return tokenOtherAudience
}

// unverifiedClaims decodes two claims without checking the signature. On failure both are empty.
func unverifiedClaims(token string) (issuer string, audiences []string) {
	parts := strings.Split(token, ".")
	if len(parts) != 3 {
		return "", nil
	}
	raw, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err != nil {
		return "", nil
	}
	var claims struct {
		Issuer   string        `json:"iss"`
		Audience audienceClaim `json:"aud"`
	}
	if err := json.Unmarshal(raw, &claims); err != nil {
		return "", nil
	}
	return claims.Issuer, claims.Audience
}

// audienceClaim is one string or a list of them (RFC 7519).
type audienceClaim []string

func (a *audienceClaim) UnmarshalJSON(raw []byte) error {
	var one string
	if err := json.Unmarshal(raw, &one); err == nil {
		*a = audienceClaim{one}
		return nil
	}
	return json.Unmarshal(raw, (*[]string)(a))
}
