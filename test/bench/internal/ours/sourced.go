package ours

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/sharedsecret"
	"github.com/workpulling/workpulling/test/bench/internal/trial"
)

// Broker is a peer that a JobSource can read.
type Broker interface {
	trial.System
	// Source returns the broker's section of a source's document, and the key url of its Secret.
	Source(s *trial.Stage) (document runtimeconfig.Source, url string, err error)
}

// Sourced publishes to a broker as the broker's own row does. The program of a JobSource moves the
// messages into the flow of sidecars-grpc-local.
type Sourced struct{ Broker Broker }

const (
	sourceName = "bench"
	roleSource = "source"
	// maxSourceBytes is the most resident memory that a source may ever have.
	maxSourceBytes = 64 << 20
)

func (s *Sourced) flow() *Sidecars {
	source := runtimeconfig.ProducerSource{Name: sourceName, Outbox: strings.HasSuffix(s.Broker.Name(), "outbox")}
	return &Sidecars{Backend: Local, Streams: true, sources: []runtimeconfig.ProducerSource{source}}
}

// Name implements trial.System.
func (s *Sourced) Name() string { return "source-" + s.Broker.Name() }

// Settings implements trial.System.
func (s *Sourced) Settings() string {
	return fmt.Sprintf("the broker and publisher of %s, the source's own program, and the flow and workers of %s; "+
		"a run fails if the source's resident memory ever reaches %d MiB", s.Broker.Name(), s.flow().Name(), maxSourceBytes>>20)
}

// Available implements trial.System. It builds the source's program, because the processes of a trial
// do not run in the repository.
func (s *Sourced) Available() error {
	if err := s.Broker.Available(); err != nil {
		return err
	}
	return buildSource()
}

// Processes implements trial.System.
func (s *Sourced) Processes(stage *trial.Stage) []trial.Process {
	return slices.Concat(
		slices.DeleteFunc(s.flow().Processes(stage), func(p trial.Process) bool { return p.Produces }),
		slices.DeleteFunc(s.Broker.Processes(stage), func(p trial.Process) bool { return len(p.Workers) > 0 }),
		[]trial.Process{{Name: roleSource, Serve: []string{roleSource}}},
	)
}

// Serve implements trial.System.
func (s *Sourced) Serve(ctx context.Context, stage *trial.Stage, role string) (func() error, error) {
	switch role {
	case roleSource:
		return s.serveSource(stage)
	case "producer", "workers":
		return s.flow().Serve(ctx, stage, role)
	}
	return s.Broker.Serve(ctx, stage, role)
}

// Produce implements trial.System.
func (s *Sourced) Produce(ctx context.Context, stage *trial.Stage) (trial.Submitter, error) {
	return s.Broker.Produce(ctx, stage)
}

// Consume implements trial.System.
func (s *Sourced) Consume(ctx context.Context, stage *trial.Stage, worker int, handle func([]byte)) (func() error, error) {
	return s.flow().Consume(ctx, stage, worker, handle)
}

// serveSource runs the real program, whose memory is not mixed with that of the benchmark.
func (s *Sourced) serveSource(stage *trial.Stage) (func() error, error) {
	pid := os.Getpid() // gives the program's fixed ports an address of their own
	place := runtimeconfig.Place{Root: stage.Path(roleSource), Host: fmt.Sprintf("127.%d.%d.%d", 64+pid>>16, pid>>8&0xff, pid&0xff)}
	if err := s.writePod(stage, place); err != nil {
		return nil, err
	}
	program, err := sourceProgram()
	if err != nil {
		return nil, err
	}
	source := exec.Command(program, "-root", place.Root, "-host", place.Host)
	source.Env, source.Stderr = append(os.Environ(), runtimeconfig.EnvPodName+"="+roleSource), os.Stderr
	source.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := source.Start(); err != nil {
		return nil, err
	}
	stop := func() error {
		memory, err := trial.MemoryOf(roleSource, source.Process.Pid)
		if memory.Peak >= maxSourceBytes {
			err = fmt.Errorf("the source had %d MiB of resident memory", memory.Peak>>20)
		}
		return errors.Join(err, stage.NotePeak(memory.Peak), source.Process.Signal(syscall.SIGTERM), source.Wait())
	}
	if err := answersWith(place.Address(runtimeconfig.PortMetrics), "metrics", `reason="`+runtimeconfig.SourceReading+`"} 1`); err != nil {
		return nil, errors.Join(err, stop())
	}
	return stop, nil
}

// sourceProgram lies beside the benchmark's own, where "go run" removes it.
func sourceProgram() (string, error) {
	self, err := os.Executable()
	return self + "-source", err
}

var buildSource = sync.OnceValue(func() error {
	program, err := sourceProgram()
	if err != nil {
		return err
	}
	root, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/workpulling/workpulling").Output()
	if err != nil {
		return fmt.Errorf("finding the repository: %w", err)
	}
	if output, err := exec.Command("go", "build", "-C", strings.TrimSpace(string(root)), "-o", program, "./cmd/source").CombinedOutput(); err != nil {
		return fmt.Errorf("building the source: %w: %s", err, output)
	}
	return nil
})

// writePod writes the files that the kubelet would mount.
func (s *Sourced) writePod(stage *trial.Stage, place runtimeconfig.Place) error {
	document, url, err := s.Broker.Source(stage)
	if err != nil {
		return err
	}
	document.Namespace, document.Name, document.Flow, document.ProducerHost = namespace, sourceName, flowName, sharedsecret.ServerName
	if document.ProducerAddress, err = stage.Told(toldAddress); err != nil {
		return err
	}
	config, _, err := runtimeconfig.Marshal(document)
	if err != nil {
		return err
	}
	ca, err := os.ReadFile(caFile(stage))
	if err != nil {
		return err
	}
	for path, content := range map[string]string{
		runtimeconfig.ConfigFile: config, runtimeconfig.CAFile: string(ca), runtimeconfig.TokenFile: "", runtimeconfig.SourceSecretDir + "/url": url,
	} {
		if err := os.MkdirAll(filepath.Dir(place.Path(path)), 0o700); err != nil {
			return err
		}
		if err := os.WriteFile(place.Path(path), []byte(content), 0o600); err != nil {
			return err
		}
	}
	return identity(stage).WriteToken(place.Path(runtimeconfig.TokenFile), roleSource)
}
