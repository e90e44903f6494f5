package producer_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/queue/postgres/postgrestest"
)

func (p *pod) backupRequest(method, route, body string) (int, string) {
	p.t.Helper()
	request, err := http.NewRequestWithContext(p.t.Context(), method, "https://"+p.options.IntakeAddress+"/v1/flows/orders/"+route, strings.NewReader(body))
	if err != nil {
		p.t.Fatal(err)
	}
	request.Header.Set("Authorization", "Bearer user:alice")
	return p.answer(request)
}

func TestImportIntoASuspendedFlowRunsAfterResume(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	source := newPod(t)
	source.start()
	for i := range 20 {
		source.submit(fmt.Sprint(i), "")
	}
	_, export := source.backupRequest(http.MethodGet, "export", "")

	restore := func(t *testing.T, active, asked *pod) {
		expect := func(body string, want int, text string) {
			t.Helper()
			if status, answer := asked.backupRequest(http.MethodPost, "import", body); status != want || !strings.Contains(answer, text) {
				t.Fatalf("%d %s, want %d and %q", status, answer, want, text)
			}
		}
		active.work()
		expect(export, http.StatusConflict, "not suspended")
		active.configure(func(d *runtimeconfig.Producer) { d.Intake = runtimeconfig.IntakeSuspended })
		active.until("a cut export is refused as such", func() bool {
			status, _ := asked.backupRequest(http.MethodPost, "import", export[:len(export)-9])
			return status == http.StatusBadRequest
		})
		expect(export, http.StatusOK, `"pending":20`)
		expect(export, http.StatusConflict, "stored jobs before")
		if _, again := asked.backupRequest(http.MethodGet, "export", ""); strings.Count(again, `"state":"stored"`) != 20 {
			t.Errorf("export after the import:\n%s", again)
		}
		active.configure(func(d *runtimeconfig.Producer) { d.Intake = runtimeconfig.IntakeOpen })
		active.until("the imported jobs are confirmed", func() bool { return active.operator.stats().GetConfirmedTotal() == 20 })
		for key, want := range map[string]string{"7": `"new":false`, "next": `"sequence":21`} {
			if _, answer := asked.submit(key, "?wait=confirmed"); !strings.Contains(answer, want) {
				t.Errorf("job %s: %s, want %s", key, answer, want)
			}
		}
	}
	t.Run("Local", func(t *testing.T) {
		p := newPod(t)
		p.start()
		restore(t, p, p)
	})
	t.Run("PostgreSQL through a standby", func(t *testing.T) {
		server, c := postgrestest.Start(t), newReplicas(t, 2)
		c.connectAll(server.URL(server.Database(t)))
		for _, p := range c.members {
			p.start()
		}
		active := c.worker(-1)
		restore(t, c.members[active], c.another(active))
	})
}
