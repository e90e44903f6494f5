package v1alpha1_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/workpulling/workpulling/internal/app/standalone/manifest"
)

func newValidator(t *testing.T, file string) *manifest.Validator {
	t.Helper()
	raw, err := os.ReadFile(filepath.Join("..", "..", "config", "crd", "bases", file))
	if err != nil {
		t.Fatal(err)
	}
	validator, err := manifest.NewValidator(raw)
	if err != nil {
		t.Fatal(err)
	}
	return validator
}
