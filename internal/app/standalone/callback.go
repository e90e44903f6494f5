package standalone

import (
	"fmt"

	"github.com/workpulling/workpulling/internal/app/standalone/manifest"
	"github.com/workpulling/workpulling/sidecar/producer/callback"
)

// signingSecret returns the secret that signs a flow's callbacks, or nil if the flow names none.
func (p *plan) signingSecret(flow manifest.Flow) ([]byte, error) {
	ref := flow.Spec.Callback.SigningSecretRef
	if ref.Name == "" {
		return nil, nil
	}
	secret := p.set.Secret(flow.Namespace, ref.Name)
	if secret == nil {
		return nil, fmt.Errorf("%s: flow %s signs its callbacks, and the Secret %s is not in the manifests: add it with -f", flow.At, flow.Name, ref.Name)
	}
	if _, err := callback.ParseSecret(secret.Data[ref.Key]); err != nil {
		return nil, fmt.Errorf("%s: flow %s: the signing secret in key %q of Secret %s is unusable: %w; %s",
			flow.At, flow.Name, ref.Key, ref.Name, err, callback.SecretRemedy)
	}
	return secret.Data[ref.Key], nil
}
