// Command prestop waits for the worker's drain and then runs the user's own preStop hook. It is static, because the user's image
// may have no shell and no C library. With -probe it runs the container's readiness probe instead
// and reports the result to the sidecar.
//
// Under the names launcher and workpulling-job it is the programs of sidecar/worker/launcher. They need
// the same libraries, so one binary keeps the image and the copy in each pod small.
//
// Invariants:
//   - A drain that does not end, or cannot be begun, is said and does not fail the hook: the app still gets its own hook and SIGTERM.
//   - It never signals or stops the app.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path"
	"time"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/sidecar/prestop"
	"github.com/workpulling/workpulling/sidecar/worker/appprobe"
	"github.com/workpulling/workpulling/sidecar/worker/launcher"
)

func main() {
	switch path.Base(os.Args[0]) {
	case path.Base(runtimeconfig.LauncherBin):
		os.Exit(launcher.Main(runtimeconfig.WorkerSocket, os.Args[1:]))
	case launcher.HelperName:
		os.Exit(launcher.Helper(os.Args[1:]))
	}
	timeout := flag.Int("drain-timeout", 30, "seconds to wait for the drain")
	text := flag.String("hook", "", "the user's own preStop hook, a LifecycleHandler in JSON, to run after the drain")
	socket := flag.String("socket", runtimeconfig.DrainSocket, "the sidecar's drain socket")
	probe := flag.String("probe", "", "run this readiness probe, in JSON, instead of the drain; the arguments are its command")
	flag.Parse()
	if *probe != "" {
		prober := appprobe.Prober{Host: os.Getenv(runtimeconfig.EnvProbeHost), Output: os.Stdout}
		if err := prober.RunAndReport(context.Background(), runtimeconfig.ProbeSocket, *probe, flag.Args()); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	if err := prestop.Run(context.Background(), *socket, time.Duration(*timeout)*time.Second, *text, os.Stderr); err != nil {
		fmt.Fprintln(os.Stderr, "prestop:", err)
		os.Exit(1)
	}
}
