package standalone

import (
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestVariablesThatDoubleAreRefused(t *testing.T) {
	container := corev1.Container{Env: slices.Repeat([]corev1.EnvVar{{Name: "A", Value: "$(A)$(A)"}}, 24)}
	err := new(pod).fill(newEnvironment(nil), container, nil)
	if err == nil || !strings.Contains(err.Error(), "more than 16 MiB") {
		t.Errorf("got %v, want the limit", err)
	}
}

// The cases are those of Kubernetes' own expansion.
func TestExpand(t *testing.T) {
	values := map[string]string{"A": "a", "B": "$(A)", "EMPTY": ""}
	lookup := func(name string) (string, bool) {
		value, ok := values[name]
		return value, ok
	}
	for text, want := range map[string]string{
		"":               "",
		"plain":          "plain",
		"$(A)":           "a",
		"x$(A)y$(A)":     "xaya",
		"$(B)":           "$(A)", // a value is not expanded again
		"$(EMPTY)":       "",
		"$(UNKNOWN)":     "$(UNKNOWN)",
		"$$(A)":          "$(A)",
		"$$$(A)":         "$a",
		"$$$$(A)":        "$$(A)",
		"$A":             "$A",
		"$":              "$",
		"a$":             "a$",
		"$(A":            "$(A",
		"$($(A))":        "$($(A))",
		"$(A$$$(B$":      "$(A$$(B$",
		"$()":            "$()",
		"--port=$(A)$$x": "--port=a$x",
	} {
		if got := expand(text, lookup); got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}
