package cli

import (
	"context"
	"io"
	"net/http"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/onsi/gomega"
	"github.com/onsi/gomega/gbytes"
)

var consoleAddress = regexp.MustCompile(`Console: (http://\S+)/#token=(\w+)`)

// consoleView returns a view of the console whose address is in output.
func (s *steered) consoleView(output, path string) (string, error) {
	address := consoleAddress.FindStringSubmatch(output)
	request, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, address[1]+"/view"+path, http.NoBody)
	must(err)
	request.Header.Set("Authorization", "Bearer "+address[2])
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	return string(page), err
}

// Without --data, a copied command would act on the cluster of the reader's kubeconfig. The
// console links to a page instead, where it has one.
func TestSuggestedCommandsReachTheRun(t *testing.T) {
	t.Parallel()
	s := startSteered(t)
	s.says("workpulling submit jobs --data " + s.data)
	s.prints("suspend jobs", 0)

	ctx, stop := context.WithCancel(t.Context())
	ui, code := gbytes.NewBuffer(), make(chan int)
	go func() { code <- s.execute(ctx, ui, "ui --listen 127.0.0.1:0") }()
	defer func() { stop(); <-code }()
	s.Eventually(ui, "1m").Should(gbytes.Say(consoleAddress.String()))
	for _, output := range []string{s.said(), string(ui.Contents())} {
		for _, path := range []string{"/", "/flows/jobs"} {
			s.Eventually(s.consoleView, "1m").WithArguments(output, path).
				Should(gomega.MatchRegexp(`<code>workpulling resume jobs --data .*</code>\. <a href="/flows/jobs">`))
		}
	}
}

func TestUIWarnsOfADirectoryWithoutARun(t *testing.T) {
	s := &steered{WithT: gomega.NewWithT(t), bench: &bench{t: t}, data: filepath.Join(t.TempDir(), "typo")}
	shows, stop := s.background("ui --listen 127.0.0.1:0")
	shows(`Warning: no run is active in \S+typo`)
	s.Expect(stop()).To(gomega.BeZero())
}
