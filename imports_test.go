package workpulling

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// k8s.io/utils is the exception: released options of runtime/endpoint take its clocks, and it brings no other module.
func TestWorkerDoesNotLinkKubernetes(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", "-f", "{{with .Module}}{{.Path}}{{end}}", ".").Output()
	wantError(t, err, nil)
	modules := slices.DeleteFunc(strings.Fields(string(out)), func(m string) bool { return !strings.Contains(m, "k8s.io/") })
	slices.Sort(modules)
	equal(t, slices.Compact(modules), []string{"k8s.io/utils"})
}
