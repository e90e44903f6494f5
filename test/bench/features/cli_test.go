package features

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

func (p *project) command(args ...string) *exec.Cmd {
	cmd := exec.Command(filepath.Join(p.root, "bin", "workpulling"), args...)
	cmd.Dir = p.dir
	return cmd
}

func (p *project) cli(args ...string) []byte { return p.output(p.command(args...)) }

func (p *project) output(cmd *exec.Cmd) []byte {
	var remarks bytes.Buffer
	cmd.Stderr = &remarks
	output, err := cmd.Output()
	if err != nil {
		p.b.Fatalf("%v: %v\n%s", cmd, err, &remarks)
	}
	return output
}

// useCLI answers each request with one command. The lists print text, as they do for a person.
func (p *project) useCLI() {
	file, err := os.ReadFile(filepath.Join(p.dir, "inputs.jsonl"))
	must(p.b, err)
	lines := bytes.SplitAfter(file, []byte("\n"))
	submit := func(count string, args ...string) []byte {
		cmd := p.command(append([]string{"submit", "shop", "--lines"}, args...)...)
		cmd.Stdin = bytes.NewReader(bytes.Join(lines[:number(count)], nil))
		return p.output(cmd)
	}
	field := func(name string, args ...string) string {
		var object map[string]json.RawMessage
		must(p.b, json.Unmarshal(p.cli(append(args, "-o", "json")...), &object))
		return string(object[name])
	}
	rows := func(noun string, args ...string) string {
		const heading = 1
		return strconv.Itoa(bytes.Count(p.cli(append([]string{noun, "list", "shop", "--limit", "0"}, args...)...), []byte("\n")) - heading)
	}
	p.clientCPU = func() time.Duration {
		var children unix.Rusage
		must(p.b, unix.Getrusage(unix.RUSAGE_CHILDREN, &children))
		return time.Duration(children.Utime.Nano() + children.Stime.Nano())
	}
	p.answer = func(request []string) string {
		switch args := request[1:]; request[0] {
		case "map":
			return strconv.Itoa(matches(p.inputs, strings.Fields(string(submit(args[0], "--type", "send", "--wait")))))
		case "batch":
			name := rand.Text()
			submit(args[1], "--type", args[0], "--batch-id", name)
			return name
		case "progress":
			return field("total", "batches", "status", "shop", args[0])
		case "list":
			var filters []string
			for i, flag := range []string{"--type", "--state"} {
				if args[i] != "-" {
					filters = append(filters, flag, args[i])
				}
			}
			return rows("jobs", filters...)
		case "contains":
			return rows("jobs", "--contains", args[0])
		case "dead-letters":
			return rows("dead-letters")
		case "look-up":
			return field("attempts", "jobs", "get", "shop", args[0])
		case "input":
			return strconv.Itoa(len(p.cli("jobs", "payload", "shop", args[0])))
		case "retry":
			return field("retried", "jobs", "retry", "shop", "--type", args[0])
		}
		return ""
	}
}
