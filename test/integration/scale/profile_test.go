//go:build integration

package scale

import (
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sync/errgroup"
	"k8s.io/client-go/rest"
)

var profiles = flag.String("profiles", "",
	"directory for profiles: of the API server's and the operator's CPU in the first seconds of each phase, and of the operator's heap at its end")

// profiledSeconds are how long a profile of the CPU is taken. A phase that ends before waits for it.
const profiledSeconds = 15

// profiler takes profiles of the API server and of the operator, if one runs.
type profiler struct {
	*bed
	prefix string
	api    *http.Client
}

func newProfiler(b *bed, prefix string) *profiler {
	api, err := rest.HTTPClientFor(b.env.Config)
	must(b.t, err)
	return &profiler{bed: b, prefix: prefix, api: api}
}

// begin takes a profile of the CPU; what it returns waits for that, and takes one of the heap.
func (p *profiler) begin(phase string) (end func()) {
	if *profiles == "" {
		return func() {}
	}
	name := filepath.Join(*profiles, p.prefix+"-"+strings.ReplaceAll(phase, " ", "-"))
	cpu, operator := fmt.Sprintf("/debug/pprof/profile?seconds=%d", profiledSeconds), "http://"+p.profiles
	var taking errgroup.Group
	taking.Go(func() error { return save(p.api, p.env.Config.Host+cpu, name+".api.cpu") })
	if p.operator != nil {
		taking.Go(func() error { return save(http.DefaultClient, operator+cpu, name+".cpu") })
	}
	return func() {
		must(p.t, taking.Wait())
		if p.operator != nil {
			must(p.t, save(http.DefaultClient, operator+"/debug/pprof/heap?gc=1", name+".heap"))
		}
	}
}

func save(from *http.Client, url, file string) error {
	response, err := from.Get(url)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	out, err := os.Create(file)
	if err != nil {
		return err
	}
	defer out.Close()
	_, err = io.Copy(out, response.Body)
	return err
}
