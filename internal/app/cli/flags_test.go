package cli

import (
	"bytes"
	"errors"
	"path/filepath"
	"strings"
	"testing"
)

// called runs a command line that ends before anything is started.
func called(t *testing.T, arguments ...string) (output string, err error) {
	t.Helper()
	var out bytes.Buffer
	cmd := command("")
	cmd.SetArgs(arguments)
	cmd.SetOut(&out)
	err = cmd.ExecuteContext(t.Context())
	return out.String(), err
}

func TestWrongCalls(t *testing.T) {
	t.Setenv("KUBECONFIG", filepath.Join(t.TempDir(), "none"))
	for want, arguments := range map[string][]string{
		"say what to run with -f FILE":                                    {"run"},
		"unknown flag: --file":                                            {"run", "--file", "x"},
		`unknown command "purge"`:                                         {"queue", "purge", "words", "--data", "x"},
		`unknown command "dlq"`:                                           {"dlq", "list", "--data", "x"},
		"--replicas a=501: a number between 0":                            {"run", "-f", "x", "--replicas", "a=501"},
		"--port a=0: a number between 1 and 65535":                        {"run", "-f", "x", "--port", "a=0"},
		`--command "a" is not of the form`:                                {"run", "-f", "x", "--command", "a"},
		`--env "a=B" is not of the form`:                                  {"run", "-f", "x", "--env", "a=B"},
		"--output yaml: text and json are known":                          {"run", "-f", "x", "-o", "yaml"},
		"--intake-token 42: per-run and none":                             {"run", "-f", "x", "--intake-token", "42"},
		"--log-level":                                                     {"run", "-f", "x", "--log-level", "loud"},
		"say what to do: status, history, undo, pause, resume or restart": {"rollout"},
		"name one WorkerPool":                                             {"rollout", "undo"},
		`"deployment/x" is no WorkerPool`:                                 {"rollout", "status", "deployment/x"},
		"--output xml: json and yaml are known":                           {"rollout", "pause", "x", "-o", "xml", "--server", "http://127.0.0.1:1"},
		"no cluster is configured":                                        {"rollout", "status", "wpool/x"},
		"reading the kubeconfig":                                          {"rollout", "status", "x", "--kubeconfig", "/none"},
		`invalid argument "soon"`:                                         {"run", "-f", "x", "--exit-when-empty=soon"},
		"write --exit-when-empty=2s":                                      {"run", "-f", "x", "--exit-when-empty", "2s"},
		"write --exit-when-empty=60":                                      {"run", "x", "--exit-when-empty", "60"},
		"--replicas b=501":                                                {"run", "x", "--replicas", "b=501"},
		"did you mean status?":                                            {"stats"},
		"--data workpulling-data":                                         {"status"},
		"--data is empty":                                                 {"suspend", "x", "--data="},
		"write one IMAGE":                                                 {"set", "image", "x", "a", "b"},
		"commands, not images":                                            {"set", "image", "x", "a", "--data", "d"},
	} {
		usage := new(usageError)
		if _, err := called(t, arguments...); !errors.As(err, &usage) || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", arguments, err, want)
		}
	}
}

// What cannot be run is no wrong call.
func TestManifestsThatAreNotThere(t *testing.T) {
	usage := new(usageError)
	if _, err := called(t, "run", "-f", t.TempDir()+"/none.yaml"); err == nil || errors.As(err, &usage) {
		t.Errorf("%v", err)
	}
}
