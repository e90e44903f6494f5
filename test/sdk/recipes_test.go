//go:build sdk

package sdk

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	. "github.com/onsi/gomega"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/internal/testkit/testpostgres"
	"github.com/workpulling/workpulling/test/internal/recipes"
)

// TestRecipes adds all recipes to one project, and takes their steps side by side under one run.
func TestRecipes(t *testing.T) {
	t.Parallel()
	g, ctx := NewWithT(t), t.Context()
	server := testpostgres.Start(t)
	app := recipes.App{
		Gomega:   g,
		Dir:      "../..",
		Page:     recipes.Read(g, "../.."),
		Database: server.URL(server.Database(t)),
		Geocoder: recipes.StartGeocoder(t, "127.0.0.1"),
		Mails:    1000, // under the API's limit, they would outlast its backlog
	}
	// Only these packages include psycopg. make test-sdk also needs them for the SDK's own tests.
	python := strings.TrimSpace(app.Enter(ctx, "hack/conda-tool.sh sdk/conda-packages-newest.txt"))
	app.Environment = []string{"PATH=" + python + ":" + os.Getenv("PATH"), "DATABASE_URL=" + app.Database, "GEOCODER_URL=" + app.Geocoder.URL}
	app.Dir = t.TempDir()
	app.Enter(ctx, "workpulling init shop --tasks")
	app.Dir = filepath.Join(app.Dir, "shop")
	app.Page.AddTo(app.Dir)
	// One step holds a job while the others keep the machine busy.
	app.Enter(ctx, "sed -i 's/timeoutSeconds: 60/timeoutSeconds: 600/' flow.yaml")

	app.SetUp(ctx)
	run := testkit.Spawn(t, app.Cmd(ctx, "exec "+app.Page.Command("workpulling run")+" --replicas shop=2 --listen none --console 127.0.0.1:0"))
	app.Definitions = app.Page.Script("export KUBECONFIG")
	address := testkit.FreeAddress(t)
	uvicorn := strings.TrimSuffix(app.Page.Command("uvicorn"), "&")
	site := testkit.Spawn(t, app.Cmd(ctx, "exec "+uvicorn+"--port "+strings.TrimPrefix(address, "127.0.0.1:")))
	app.Site = "http://" + address
	g.Eventually(run.Output, recipes.Timeout).Should(MatchRegexp(`shop: .* 2 of 2 workers ready`))
	g.Eventually(site.Output, recipes.Timeout).Should(ContainSubstring("Uvicorn running"))

	t.Run("side by side", func(t *testing.T) {
		for name, steps := range recipes.Independent {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				app := app
				app.Gomega = NewWithT(t)
				steps(app, t.Context())
			})
		}
	})
	app.Debug(ctx, func() {
		for _, worker := range []string{"shop-0", "shop-1"} {
			g.Eventually(run.Output, recipes.Timeout).Should(ContainSubstring(worker + "] with the fix"))
		}
	})
}
