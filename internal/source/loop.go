package source

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/go-logr/logr"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/transport"
)

// Options describe one pod of a source.
type Options struct {
	// Name is the JobSource's, and begins the id of each job.
	Name            string
	Pod, ConfigHash string
	// Suspended stops the reading, but not the reports.
	Suspended bool
	Open      Open
	Files     Files
	Producer  transport.Peer
	Log       logr.Logger
}

// Loop reads one source into its flow.
type Loop struct {
	Options
	state *state
}

// New returns a Loop that does nothing until Run.
func New(options Options) *Loop {
	return &Loop{Options: options, state: newState(options)}
}

// Status returns the source's state as this pod knows it.
func (l *Loop) Status() *pb.SourceStatus { return l.state.status(true) }

// Bounds of the wait after a failure of the broker.
const (
	firstRetry = 250 * time.Millisecond
	lastRetry  = 10 * time.Second
)

// Run works until ctx ends. Then it stores and acknowledges what it holds, for a few seconds at most.
func (l *Loop) Run(ctx context.Context) {
	// The reports end last, because their end lets another pod read.
	reporting, stopReporting := context.WithCancel(context.WithoutCancel(ctx))
	var reports sync.WaitGroup
	defer reports.Wait()
	defer stopReporting()
	reports.Go(func() { l.report(reporting) })

	for wait := firstRetry; ctx.Err() == nil; {
		grant := l.state.grant()
		if !grant.GetActive() {
			l.state.noteBroker(runtimeconfig.SourceConnecting, "", "")
			select {
			case <-l.state.granted:
			case <-ctx.Done():
			}
			continue
		}
		err := l.read(ctx, Settings{Files: l.Files, Log: l.Log, Strict: grant.GetStrict(), MaxPayload: int(grant.GetMaxPayloadBytes())})
		l.state.room(0)
		if err == nil || errors.Is(err, ErrReopen) || ctx.Err() != nil {
			continue
		}
		if worked := l.state.noteBroker(Diagnose(err)); worked {
			wait = firstRetry
		}
		sleep(ctx, wait/2+rand.N(wait/2))
		wait = min(2*wait, lastRetry)
	}
}

// read runs one session.
func (l *Loop) read(ctx context.Context, settings Settings) error {
	files := l.Files.version()
	if err := l.Files.check(); err != nil {
		return err
	}
	var reader Reader
	err := withTimeout(ctx, func(ctx context.Context) (err error) {
		reader, err = l.Open(ctx, settings)
		return err
	})
	if err != nil {
		return err
	}
	defer reader.Close()
	s := &session{Loop: l, reader: reader, settings: settings}
	return s.run(ctx, files)
}
