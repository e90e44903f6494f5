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
	"sync/atomic"

	"golang.org/x/sync/errgroup"
	"k8s.io/client-go/rest"
)

var profiles = flag.String("profiles", "",
	"directory for profiles: of the API server's and the operator's CPU during each phase, and of the operator's heap at its end")

// profiledSeconds is the length of one CPU profile. A phase has several, which pprof can merge.
const profiledSeconds = 10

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

// begin profiles the CPU until end is called, which then profiles the heap.
func (p *profiler) begin(phase string) (end func()) {
	if *profiles == "" {
		return func() {}
	}
	name := filepath.Join(*profiles, p.prefix+"-"+strings.ReplaceAll(phase, " ", "-"))
	cpu, operator := fmt.Sprintf("/debug/pprof/profile?seconds=%d", profiledSeconds), "http://"+p.profiles
	var taking errgroup.Group
	var ended atomic.Bool
	follow := func(from *http.Client, host, part string) {
		taking.Go(func() (err error) {
			for i := 0; err == nil && !ended.Load(); i++ {
				err = save(from, host+cpu, fmt.Sprintf("%s.%s.%d.cpu", name, part, i))
			}
			return err
		})
	}
	follow(p.api, p.env.Config.Host, "api")
	if p.operator != nil {
		follow(http.DefaultClient, operator, "operator")
	}
	return func() {
		ended.Store(true)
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
