package source

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/go-logr/logr"

	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/protocol"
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
	// DefaultContentType is that of jobs whose messages have none.
	DefaultContentType string
	// Consumer is the one that the source used before this Loop. OnConsumer, if set, learns of each
	// other one before a message is read from it.
	Consumer   Consumer
	OnConsumer func(Consumer)

	Open     Open
	Files    Files
	Producer transport.Peer
	Log      logr.Logger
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

// UsedConsumer returns the consumer that the source last used.
func (l *Loop) UsedConsumer() Consumer {
	l.state.mu.Lock()
	defer l.state.mu.Unlock()
	return l.state.consumer
}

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

	delays := backoff.Exponential{Initial: firstRetry, Max: lastRetry}
	for ctx.Err() == nil {
		grant := l.state.grant()
		if !grant.GetActive() {
			l.state.noteBroker(runtimeconfig.SourceConnecting, "", "")
			l.awaitGrant(ctx, grant == nil)
			continue
		}
		err := l.read(ctx, Settings{
			Strict: grant.GetStrict(), MaxPayload: int(grant.GetMaxPayloadBytes()), App: grant.GetApp(), Level: levelOf(grant),
			NoteConsumer: l.noteConsumer,
		})
		l.state.room(0)
		if err == nil || errors.Is(err, ErrReopen) || ctx.Err() != nil {
			continue
		}
		if worked := l.state.noteBroker(Diagnose(err)); worked {
			delays.Reset()
		}
		wait := delays.Next()
		backoff.Sleep(ctx, wait/2+rand.N(wait/2))
	}
}

func levelOf(grant *pb.SourceGrant) int { return min(int(grant.GetLevel()), protocol.Level) }

// awaitGrant waits for the producer's next answer. Without a producer no pod reads, so this one
// keeps the broker from deleting the queue or consumer as unused.
func (l *Loop) awaitGrant(ctx context.Context, noProducer bool) {
	ctx, cancel := context.WithCancel(ctx)
	var standby sync.WaitGroup
	if noProducer {
		standby.Go(func() {
			delays := backoff.Exponential{Initial: depthEvery, Max: lastRetry}
			for delays.Wait(ctx) {
				err := l.standBy(ctx)
				l.Log.V(1).Info("The standby connection to the broker has ended", "cause", err.Error())
			}
		})
	}
	select {
	case <-l.state.granted:
	case <-ctx.Done():
	}
	cancel()
	standby.Wait()
}

// standBy measures the depth until that fails or ctx ends.
func (l *Loop) standBy(ctx context.Context) error {
	reader, err := l.open(ctx, Settings{Standby: true})
	if err != nil {
		return err
	}
	defer reader.Close()
	defer l.state.noteStandbyDepth(Depth{})
	for {
		err := withTimeout(ctx, func(ctx context.Context) error {
			depth, err := reader.Depth(ctx)
			l.state.noteStandbyDepth(depth)
			return err
		})
		if err != nil || !backoff.Sleep(ctx, depthEvery) {
			return cmp.Or(err, ctx.Err())
		}
	}
}

// read runs one session.
func (l *Loop) read(ctx context.Context, settings Settings) error {
	files := l.Files.version()
	reader, err := l.open(ctx, settings)
	if err != nil {
		return err
	}
	defer reader.Close()
	s := &session{Loop: l, reader: reader, settings: settings}
	return s.run(ctx, files)
}

func (l *Loop) open(ctx context.Context, settings Settings) (Reader, error) {
	if err := l.Files.check(); err != nil {
		return nil, err
	}
	settings.Files, settings.Log, settings.UsedConsumer = l.Files, l.Log, l.UsedConsumer().Name
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return l.Open(ctx, settings)
}

func (l *Loop) noteConsumer(consumer Consumer) {
	if consumer.Created {
		l.Log.Info("Created a consumer", "consumer", consumer.Name, "messages", consumer.Pending)
	}
	if l.state.noteConsumer(consumer) && l.OnConsumer != nil {
		l.OnConsumer(consumer)
	}
}
