package recipes

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/onsi/gomega"

	"github.com/workpulling/workpulling/internal/base/shell"
)

// Timeout limits a command or a wait. It is longer than the waits in the page's commands.
const Timeout = 6 * time.Minute

// Terminal is a reader's shell in the project.
type Terminal struct {
	gomega.Gomega
	Dir string
	// Environment adds to that of the test.
	Environment []string
	// Definitions are the functions and variables that earlier commands have defined.
	Definitions []string
}

// Cmd returns a process that runs a script.
func (t Terminal) Cmd(ctx context.Context, script string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "bash", "-eo", "pipefail", "-c", strings.Join(t.Definitions, "\n")+"\n"+script)
	cmd.Dir = t.Dir
	cmd.Env = slices.Concat(os.Environ(), t.Environment)
	cmd.WaitDelay = time.Second
	return cmd
}

// Try runs a script, and returns its standard output.
func (t Terminal) Try(ctx context.Context, script string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	var stderr bytes.Buffer
	cmd := t.Cmd(ctx, script)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s%s", script, err, out, &stderr)
	}
	return string(out), nil
}

// Enter is Try for a script that must succeed.
func (t Terminal) Enter(ctx context.Context, script string) string {
	out, err := t.Try(ctx, script)
	t.ExpectWithOffset(1, err).NotTo(gomega.HaveOccurred())
	return out
}

// UseCluster makes the program kubectl, and a namespace of the kubeconfig's cluster, the defaults of all commands.
func (t *Terminal) UseCluster(ctx context.Context, kubeconfig, kubectl, namespace string) {
	dir := filepath.Dir(t.Dir)
	t.Environment = append(t.Environment, "KUBECONFIG="+filepath.Join(dir, "kubeconfig"))
	t.Enter(ctx, "cp "+shell.Quote(kubeconfig)+` "$KUBECONFIG"; `+shell.Quote(kubectl)+" config set-context --current --namespace "+namespace)
	t.Definitions = append(t.Definitions, "PATH="+shell.Quote(filepath.Dir(kubectl))+":$PATH")
}

// Query returns the rows of a statement in the database at $DATABASE_URL, one on each line.
func (t Terminal) Query(ctx context.Context, sql string) string {
	return strings.TrimSpace(t.Enter(ctx, `psql "$DATABASE_URL" --no-psqlrc -Atc `+shell.Quote(sql)))
}

// Jobs returns the ids of a task's jobs that are in a state.
func (t Terminal) Jobs(ctx context.Context, flow, task, state string) []string {
	var ids []string
	for line := range strings.Lines(t.Enter(ctx, "workpulling jobs list "+flow+" --limit 0 --type "+task+" --state "+state)) {
		if fields := strings.Fields(line); slices.Contains(fields, task) {
			ids = append(ids, fields[0])
		}
	}
	return ids
}

// Logs returns the logs of the jobs of a task of the flow shop that have succeeded.
func (t Terminal) Logs(ctx context.Context, task string) []string {
	var logs []string
	for _, id := range t.Jobs(ctx, "shop", task, "succeeded") {
		logs = append(logs, t.Enter(ctx, "workpulling jobs logs shop "+shell.Quote(id)))
	}
	return logs
}
