package ours

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"k8s.io/client-go/rest"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/fencing"
	"github.com/workpulling/workpulling/runtime/transport"
	"github.com/workpulling/workpulling/test/bench/internal/trial"
)

const toldToken = "submitter-token"

// serviceAccountAuthenticator checks submitters as a producer in a cluster does, and leaves workers
// to the embedded Authenticator.
type serviceAccountAuthenticator struct {
	transport.Authenticator
	guard *fencing.Guard
}

// AuthenticateSubmitter implements transport.Authenticator.
func (a serviceAccountAuthenticator) AuthenticateSubmitter(ctx context.Context, token, verb string) (transport.Submitter, error) {
	return a.guard.AuthenticateSubmitter(ctx, token, verb)
}

// newGuard returns the product's token check, and tells the stage a token that passes it. A stub
// answers for the API server until ctx ends; the Guard asks it twice in 30 seconds.
func newGuard(ctx context.Context, stage *trial.Stage) (*fencing.Guard, error) {
	private, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return nil, err
	}
	key := jose.JSONWebKey{Key: private, KeyID: rand.Text(), Algorithm: string(jose.RS256), Use: "sig"}
	token, err := projectedToken(key)
	if err != nil {
		return nil, err
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /openid/v1/jwks", func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{key.Public()}})
	})
	mux.HandleFunc("POST /apis/", func(w http.ResponseWriter, _ *http.Request) { // both kinds of review
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write([]byte(`{"status":{"allowed":true,"authenticated":true,"audiences":["` + runtimeconfig.TokenAudience + `"]}}`))
	})
	server := httptest.NewServer(mux)
	context.AfterFunc(ctx, server.Close)
	clients, err := fencing.NewClients(&rest.Config{Host: server.URL, BearerToken: token}, namespace)
	if err != nil {
		return nil, err
	}
	options := fencing.Options{Namespace: namespace, Flow: flowName, Audience: runtimeconfig.TokenAudience}
	return fencing.New(options, clients), stage.Tell(toldToken, token)
}

// projectedToken signs a token with the claims, and so the size, of one that the kubelet projects.
func projectedToken(key jose.JSONWebKey) (string, error) {
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.RS256, Key: key}, nil)
	if err != nil {
		return "", err
	}
	const uid = "5f0c1c7e-3b0a-4d56-9a41-7c2e8b6d9f10"
	now := time.Now()
	return jwt.Signed(signer).Claims(jwt.Claims{
		Issuer: "https://kubernetes.default.svc.cluster.local", Subject: "system:serviceaccount:shop:checkout", ID: uid,
		Audience: jwt.Audience{runtimeconfig.TokenAudience},
		IssuedAt: jwt.NewNumericDate(now), NotBefore: jwt.NewNumericDate(now), Expiry: jwt.NewNumericDate(now.Add(24 * time.Hour)),
	}).Claims(map[string]any{"kubernetes.io": map[string]any{
		"namespace":      "shop",
		"serviceaccount": map[string]string{"name": "checkout", "uid": uid},
		"pod":            map[string]string{"name": "checkout-6d4cf56db6-x7k2p", "uid": uid},
		"node":           map[string]string{"name": "node-pool-1-8f3a", "uid": uid},
	}}).Serialize()
}
