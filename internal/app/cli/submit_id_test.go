package cli

import (
	"net/http"
	"strings"
	"testing"

	"github.com/onsi/gomega"

	"github.com/workpulling/workpulling/internal/testkit/runtest"
)

func TestSubmitWithAnIDMeansTheJobOfTheApp(t *testing.T) {
	t.Parallel()
	s := startSteered(t)
	const order = `{"order":17}`
	submit := "submit jobs --type charge --delay 1h --id charge-17 "
	file := s.file("order.json", `{"order": 17}`+"\n")
	s.prints(submit+file, 0, `1 new, 0 known`, `The id is charge-17\b`)

	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://localhost/v1/flows/jobs/jobs", strings.NewReader(order))
	must(err)
	request.Header = http.Header{
		"Idempotency-Key": {"charge-17"}, "Workpulling-Type": {"charge"}, "Workpulling-Delay": {"1h"}, "Content-Type": {"application/json"},
	}
	response, err := runtest.Intake(s.data).Do(request)
	must(err)
	defer response.Body.Close()
	s.Expect(response).To(gomega.HaveHTTPStatus(http.StatusOK), "the app's repeat")
	s.prints(submit+file, 0, `0 new, 1 known`, `again, choose another --id`)

	corrected := s.file("corrected.json", `{"order":18}`)
	s.prints(submit+corrected, exitFailed, `add --replace\. Otherwise choose another --id`)
	s.prints(submit+"--replace "+corrected, 0, `1 new`)
	s.prints("jobs payload jobs charge-17", 0, `18`)
	s.prints(submit+file+" "+corrected, exitUsage, `takes one file`)
	s.prints(submit+"--lines "+file, exitUsage, `excludes --lines`)
}
