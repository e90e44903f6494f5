//go:build compat

package compat

import (
	"testing"

	"github.com/workpulling/workpulling/internal/app/standalone/manifest"
)

// manifest.Load applies this tree's CRDs with the API server's own defaulting, schema and CEL code.
func TestReleasedSamplesAreAccepted(t *testing.T) {
	t.Parallel()
	const invalidOnPurpose = "config/samples/bad/invalid-pool.yaml"
	checked := 0
	for _, name := range released.files(t, ".yaml", "config/samples", "examples") {
		if len(matches(`(?m)^kind: (WorkPullingFlow|WorkerPool)`, string(released.read(t, name)))) == 0 {
			continue
		}
		checked++
		if _, err := manifest.Load(t.Context(), []string{released.path(name)}, nil); (err != nil) != (name == invalidOnPurpose) {
			t.Errorf("%s: got error %v", name, err)
		}
	}
	if checked == 0 {
		t.Error("the release has no samples")
	}
}
