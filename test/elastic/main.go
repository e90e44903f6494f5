// Command elastic plays one trace of jobs through a WorkerPool and its alternatives on a local
// cluster, and reports what each cost. Run it in the repository's root, with `make bench-elastic`.
// docs/design/benchmarks.md describes the method.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/workpulling/workpulling/internal/base/docgen"
)

// The scenarios. Each writes the section of its name.
const (
	scenarioElastic   = "elastic"
	scenarioSlowStart = "slow-start"
	scenarioBroken    = "broken-worker"
	scenarioStart     = "start"
)

type options struct {
	scenario string
	// cli is the workpulling program.
	cli     string
	seed    uint64
	scale   float64
	window  time.Duration
	systems []system
	// worker is the worker program and dir the run's directory. Nodes read both, so they are absolute.
	worker, dir string
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := command(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "elastic:", err)
		os.Exit(1)
	}
}

func command(ctx context.Context) error {
	o := options{systems: allSystems}
	flag.StringVar(&o.scenario, "scenario", scenarioElastic, "elastic, slow-start, broken-worker or start; -systems applies only to the first")
	flag.StringVar(&o.cli, "cli", "bin/workpulling", "the command line, whose simulation slow-start checks")
	flag.Uint64Var(&o.seed, "seed", 1, "seed of the trace")
	flag.Float64Var(&o.scale, "scale", 1, "factor for all times of the trace, or for the number of jobs in broken-worker and start, for a quick trial; the autoscalers' periods and delays and the grace periods stay")
	flag.DurationVar(&o.window, "window", 30*time.Second, "the HPAs' stabilization window for scaling down")
	flag.Func("systems", "comma-separated `names` from autoscaling, pool, deployment, tuned and job (default all)", func(names string) (err error) {
		o.systems, err = chooseSystems(names)
		return err
	})
	flag.StringVar(&o.worker, "worker", "bin/elastic-worker", "the static program built from test/elastic/worker")
	from := flag.String("from", "", "report this record.json of an earlier run instead of running")
	results := flag.String("write", "", "put the table into this results file, and the plot into docs/images/elastic.svg")
	flag.Parse()
	if o.scale <= 0 || o.window < 0 || flag.NArg() > 0 {
		return errors.New("-scale must be positive, -window must not be negative, and there are no arguments; see -h")
	}
	if *from == "" {
		var err error
		if *from, err = measure(ctx, o); err != nil {
			return err
		}
	}
	return report(ctx, o, *from, *results)
}

func chooseSystems(names string) (chosen []system, err error) {
	for name := range strings.SplitSeq(names, ",") {
		i := slices.IndexFunc(allSystems, func(s system) bool { return s.Name == name })
		if i < 0 || slices.Contains(chosen, allSystems[i]) {
			return nil, fmt.Errorf("system %q is unknown or repeated", name)
		}
		chosen = append(chosen, allSystems[i])
	}
	return chosen, nil
}

// measure makes a run and returns the path of its record.
func measure(ctx context.Context, o options) (path string, err error) {
	var shared trace
	args := fmt.Sprintf("-seed %d -scale %g", o.seed, o.scale)
	switch o.scenario {
	case scenarioElastic:
		shared = newTrace(o.seed, o.scale)
		args += " -window " + o.window.String()
	case scenarioSlowStart:
		o.systems = slowStartSystems(o)
	case scenarioBroken:
		o.systems = brokenWorkerSystems(o)
		args += " -window " + o.window.String()
	case scenarioStart:
		o.systems = startSystems(o)
	default:
		return "", fmt.Errorf("scenario %q is unknown; see -h", o.scenario)
	}
	if o.worker, err = filepath.Abs(o.worker); err != nil {
		return "", err
	}
	if _, err := os.Stat(o.worker); err != nil {
		return "", fmt.Errorf("%w; `make bench-elastic` builds it", err)
	}
	if o.dir, err = filepath.Abs(filepath.Join("dist", "elastic", time.Now().UTC().Format("20060102-150405"))); err != nil {
		return "", err
	}
	if err := os.MkdirAll(o.dir, 0o755); err != nil {
		return "", err
	}
	invocation := fmt.Sprintf("make bench-elastic SCENARIO=%s ARGS='%s'", o.scenario, args)
	commit := docgen.Commit()
	b := &bench{options: o}
	defer b.close()
	if err := b.setUp(ctx); err != nil {
		return "", err
	}
	r, err := b.run(ctx, shared)
	if err != nil {
		return "", err
	}
	r.Provenance = docgen.Provenance(invocation, commit)
	data, err := json.MarshalIndent(r, "", " ")
	if err != nil {
		return "", err
	}
	path = filepath.Join(o.dir, "record.json")
	say("every execution, pod and kind of write is in %s", path)
	return path, os.WriteFile(path, data, 0o644)
}

// report prints the table of a record, and writes the table and the plot if a results file is named.
func report(ctx context.Context, o options, path, results string) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	r := record{Scenario: scenarioElastic}
	if err := json.Unmarshal(data, &r); err != nil {
		return fmt.Errorf("reading %s: %w", path, err)
	}
	if len(r.Systems) == 0 || len(cmp.Or(r.Systems[0].System.Trace, &r.Trace).Jobs) == 0 {
		return fmt.Errorf("%s is not the record of a run", path)
	}
	var table string
	switch r.Scenario {
	case scenarioSlowStart:
		o.dir = filepath.Dir(path)
		table, err = r.slowStartTable(ctx, o)
	case scenarioBroken:
		table, err = r.brokenWorkerTable()
	case scenarioStart:
		table, err = r.startTable()
	default:
		table, err = r.table()
	}
	if err != nil {
		return err
	}
	fmt.Print(table)
	if results == "" {
		return nil
	}
	if err := docgen.Replace(results, r.Scenario, table); err != nil || r.Scenario != scenarioElastic {
		return err
	}
	svg, err := r.plot()
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join("docs", "images", "elastic.svg"), svg, 0o644)
}

func say(format string, args ...any) { fmt.Fprintf(os.Stderr, format+"\n", args...) }
