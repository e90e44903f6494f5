package cli

import (
	"context"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/onsi/gomega"
)

// announce sends a table of tasks to the worker's sidecar, as its app would.
func (s *steered) announce(table string) {
	s.prints("submit jobs --wait --id socket "+s.file("ask", "socket"), 0)
	socket, err := s.flow.Result(s.t.Context(), "socket")
	must(err)
	sidecar := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", string(socket.Body))
	}}}
	request, err := http.NewRequestWithContext(s.t.Context(), http.MethodPut, "http://localhost/tasks", strings.NewReader(table))
	must(err)
	answer, err := sidecar.Do(request)
	must(err)
	must(answer.Body.Close())
	s.Eventually(s.flow.DeclaredTasks).WithContext(s.t.Context()).Should(gomega.HaveField("Others", false))
}

func TestSubmitChecksTheParametersOfATask(t *testing.T) {
	s := startSteeredWith(t, strings.Replace(steeredFlow, "hold) ", `socket) printf %%s "$WORKPULLING_WORKER_SOCKET"; exit;; hold) `, 1))
	const bill = "submit jobs --type bill "
	capitals, extra := s.file("capitals.csv", "Name,Count\nAna,3\n"), s.file("extra.csv", "name,count,note\nAna,3,x\n")
	s.prints(bill+"--wait --batch-id early --csv "+capitals, 0, `\{"Name":"Ana","Count":"3"\}`)
	s.announce(`{"tasks":[{"name":"bill","parameters":{"required":["name","count"]}}]}`)

	const refusal = `do not fit: task "bill" has no parameter for "note"; it takes "name", "count"`
	s.prints(bill+"--csv "+capitals+" "+extra, exitFailed, `0 new, 0 known`, `--no-check`, `extra.csv `+refusal)
	s.stdin = strings.NewReader("name,count,note\nAna,3,x\n")
	s.prints(bill+"--csv", exitFailed, `0 new, 0 known`, `standard input `+refusal)
	s.prints("submit jobs --type bil --csv "+capitals, exitFailed, `nothing was submitted: .*you may mean "bill"`)

	s.prints(bill+"--wait -o csv --csv "+capitals, 0, `Name,Count,state`, `""name"":""Ana"",""count"":""3""`, `1 new`)
	s.prints(bill+"--no-check --csv "+capitals, 0, `0 new, 1 known\.`)
	s.prints(bill+"--no-check --wait --csv "+extra, 0, `"note":"x"`)
	s.prints("submit jobs --type later --no-check --csv "+extra, 0, `1 new`)
	s.prints(bill+"--lines "+s.file("lines", `{"name":1}`+"\n"+`{"name":1,"count":1}`), exitFailed, `line 1: task "bill" needs "count"`, `1 new, 0 known, 1 refused`)
}
