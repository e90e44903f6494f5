//go:build e2e

package e2e

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"time"

	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/test/internal/recipes"
)

var _ = Describe("The recipes", Label("recipes"), func() {
	It("are one app, whose steps also work in the cluster", func(ctx context.Context) {
		const image, fixedImage = "recipes.invalid/shop:1", "recipes.invalid/shop:2"
		d := newDatabase(ctx)
		d.exec(ctx, jobs, "GRANT CREATE ON SCHEMA public TO "+role)
		url, _, _ := strings.Cut(d.DSN(role, "first"), "?")
		p := initProject(ctx, "shop", "--tasks", image)
		app := recipes.App{
			Gomega:   Default,
			Dir:      root,
			Page:     recipes.Read(Default, root),
			Database: url + "?sslmode=require",
			Geocoder: recipes.StartGeocoder(GinkgoTB(), d.Host),
			Mails:    20,
		}
		python := strings.TrimSpace(app.Enter(ctx, "hack/conda-tool.sh sdk/conda-packages-newest.txt"))
		app.Dir = p.dir
		app.Environment = []string{"PATH=" + python + ":" + filepath.Dir(p.program) + ":" + os.Getenv("PATH"), "DATABASE_URL=" + app.Database, "GEOCODER_URL=" + app.Geocoder.URL}
		b := newBed(ctx)
		app.UseCluster(ctx, kubectl.Kubeconfig, kubectl.Command[0], b.namespace)
		app.Page.AddTo(p.dir)
		app.Enter(ctx, "sed -i 's/maxReplicas: 10/maxReplicas: 2/' flow.yaml") // ten workers would starve a small machine
		app.SetUp(ctx)

		By("deploying the app")
		for _, command := range app.Page.Script("docker build") {
			switch {
			case strings.HasPrefix(command, "docker build"):
				loadHostImage(ctx, image, "python-newest "+p.dir+"=/app")
			case strings.HasPrefix(command, "kubectl port-forward"):
				address := testkit.FreeAddress(GinkgoTB())
				app.Site = "http://" + address
				ports := strings.TrimPrefix(address, "127.0.0.1:") + ":8000"
				// The Deployment has no probe, so its rollout ends before the server listens.
				b.rolledOut(ctx, "web")
				Eventually(ctx, app.Try).WithArguments("kubectl logs deployment/web").Should(ContainSubstring("Uvicorn running"))
				forward := testkit.Spawn(GinkgoTB(), app.Cmd(ctx, "exec "+strings.Replace(command, "8000 &", ports, 1)))
				Eventually(ctx, forward.Output).Should(ContainSubstring("Forwarding from"))
			case strings.HasPrefix(command, "shop()"):
				app.Definitions = append(app.Definitions, command)
			default:
				GinkgoWriter.Print(app.Enter(ctx, strings.ReplaceAll(command, "registry.example.com/shop:1", image)))
			}
		}

		for name, steps := range recipes.Independent {
			By(name)
			steps(app, ctx)
		}
		By("debugging")
		app.Debug(ctx, func() {
			loadHostImage(ctx, fixedImage, "python-newest "+p.dir+"=/app")
			app.Enter(ctx, "sed -i 's|"+image+"|"+fixedImage+"|' flow.yaml; kubectl apply -f flow.yaml; workpulling rollout status shop")
		})
	}, SpecTimeout(20*time.Minute))
})
