package standalone

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/console"
)

func TestConsoleLeavesLoopbackOnRequest(t *testing.T) {
	r := &run{Console: ":0", Screen: &Screen{Out: io.Discard}}
	if _, err := r.openConsole(nil); !errors.Is(err, console.ErrNotLoopback) {
		t.Errorf("an address without a host: %v", err)
	}
	r.Console = "0.0.0.0:0"
	server, err := r.openConsole(client.ForDataDirectory(t.TempDir()))
	if err != nil {
		t.Fatal(err)
	}
	serving := newLayer(func(err error) { t.Error(err) })
	serving.start(server.Run)
	defer serving.end()

	base, token, _ := strings.Cut(server.URL(), "#token=")
	for name, c := range map[string]struct {
		host, token string
		want        int
	}{
		"the printed URL":        {"", token, http.StatusOK},
		"another published port": {"127.0.0.1:9000", token, http.StatusOK},
		"no token":               {"", "", http.StatusUnauthorized},
		"the container's name":   {"worker:7733", token, http.StatusForbidden},
	} {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, base+"view/", http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		request.Close = true
		request.Host = c.host
		request.Header.Set("Authorization", "Bearer "+c.token)
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if response.StatusCode != c.want {
			t.Errorf("%s: status %d, want %d", name, response.StatusCode, c.want)
		}
	}
}
