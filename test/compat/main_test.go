//go:build compat

package compat

import (
	"bytes"
	"flag"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/workpulling/workpulling/config/crd"
	"github.com/workpulling/workpulling/internal/app/cli"
	"github.com/workpulling/workpulling/runtime/queue/postgres/postgrestest"
)

// tree is the root of a source tree.
type tree string

var (
	current  tree = "../.."
	released tree
)

func (r tree) path(name string) string { return filepath.Join(string(r), name) }

func (r tree) read(t *testing.T, name string) []byte {
	t.Helper()
	data, err := os.ReadFile(r.path(name))
	must(t, err)
	return data
}

// buildProgram compiles files of testdata against the tree's module, and returns the program's path.
func (r tree) buildProgram(t *testing.T, files ...string) string {
	program := absolute(t, r.path("bin/compat-"+files[0]))
	args := []string{"build", "-C", string(r), "-ldflags", "-s -w", "-o", program}
	for _, name := range files {
		args = append(args, absolute(t, "testdata/"+name+".go"))
	}
	outputOf(t, exec.CommandContext(t.Context(), "go", args...))
	return program
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func absolute(t *testing.T, path string) string {
	t.Helper()
	path, err := filepath.Abs(path)
	must(t, err)
	return path
}

func outputOf(t *testing.T, cmd *exec.Cmd) []byte {
	t.Helper()
	var messages bytes.Buffer
	cmd.Stderr = &messages
	output, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, &messages)
	}
	return output
}

// programVariable makes the test binary act as this tree's program `workpulling`.
const programVariable = "COMPAT_AS_WORKPULLING"

// liftRetentionLimits lets a flow keep ids and results for longer than its CRD allows, so that a sample
// does not expire. It turns the limits into comments, in place, because the validator already has the slice.
func liftRetentionLimits() {
	lifted := crd.WorkPullingFlow
	for _, limit := range []string{"maximum: 604800\n", "maximum: 31536000\n"} {
		lifted = bytes.ReplaceAll(lifted, []byte(limit), []byte("#"+limit[1:]))
	}
	copy(crd.WorkPullingFlow, lifted)
}

func TestMain(m *testing.M) {
	switch {
	case len(os.Args) == 4 && os.Args[1] == appCommand:
		log.Fatal(serveApp(appMode(os.Args[2]), os.Args[3]))
	case os.Getenv(programVariable) != "":
		liftRetentionLimits()
		cli.Main("")
		return
	}
	flag.StringVar((*string)(&released), "release", "", "the released tree, as hack/released.sh prints it")
	if flag.Parse(); released == "" {
		log.Fatal("-release is not set; run `make compat`")
	}
	os.Exit(postgrestest.Main(m))
}
