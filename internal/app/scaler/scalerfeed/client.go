package scalerfeed

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/go-logr/logr"
	"k8s.io/utils/clock"

	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/internal/scaling/autoscale"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/transport"
)

// DefaultMaxAge is how old a number may be that is told. It outlasts a change of the leader.
const DefaultMaxAge = time.Minute

const (
	// silence is how long a leader may say nothing before another is looked for.
	silence = 4 * heartbeat
	// Pauses between tries. Half of them meet a replica that does not lead where there are two.
	retryFirst, retryLast = 200 * time.Millisecond, time.Second
)

var errSilent = fmt.Errorf("the operator's leader has said nothing for %s", silence)

// Options configure a Client.
type Options struct {
	// Peer is the operator's Service, where only the leader listens, with what proves who calls. Required.
	Peer transport.Peer
	// MaxAge is how old a number may be that is told; 0 means DefaultMaxAge.
	MaxAge time.Duration
	// Clock is required.
	Clock clock.Clock
	// Log is required.
	Log logr.Logger
}

// Client follows the operator's leader. It is a autoscale.Source.
type Client struct {
	options Options
	changed autoscale.Signal

	mu    sync.Mutex
	state state
}

var _ autoscale.Source = (*Client)(nil)

// NewClient returns a Client that knows nothing before Run.
func NewClient(options Options) *Client {
	if options.MaxAge == 0 {
		options.MaxAge = DefaultMaxAge
	}
	return &Client{options: options}
}

// Value implements autoscale.Source.
func (c *Client) Value(subject autoscale.Subject, metric autoscale.Metric) (int64, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state.value(subject, metric, c.options.Clock.Now(), c.options.MaxAge)
}

// Changed implements autoscale.Source.
func (c *Client) Changed() <-chan struct{} { return c.changed.Changed() }

// Heard returns how long ago the leader was heard, false where it never was.
func (c *Client) Heard() (age time.Duration, ever bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.options.Clock.Since(c.state.heard), !c.state.heard.IsZero()
}

// Run follows the leader until ctx ends.
func (c *Client) Run(ctx context.Context) error {
	delays := backoff.Exponential{Initial: retryFirst, Max: retryLast}
	quiet := false
	for ctx.Err() == nil {
		followed, cause := c.follow(ctx)
		if followed {
			delays.Reset()
			quiet = false
		}
		if !quiet && ctx.Err() == nil {
			quiet = true
			c.options.Log.Info("Not connected to the operator's leader; trying again", "cause", cause.Error(), "maxAge", c.options.MaxAge.String())
		}
		timer := c.options.Clock.NewTimer(time.Duration(float64(delays.Next()) * (0.75 + rand.Float64()/2)))
		select {
		case <-ctx.Done():
		case <-timer.C():
		}
		timer.Stop()
	}
	return nil
}

// follow follows one leader for as long as its stream lives. It says whether that has sent everything, and how it ended.
func (c *Client) follow(ctx context.Context) (followed bool, end error) {
	conn, err := c.options.Peer.Connect()
	if err != nil {
		return false, err
	}
	defer conn.Close()
	ctx, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel(nil)
	word := make(chan struct{}, 1)
	watching.Go(func() { c.watch(ctx, cancel, word) })
	defer c.lose()

	stream, err := protocolv1.NewScaleMetricsClient(conn).Watch(ctx, &protocolv1.WatchScaleMetricsRequest{})
	if err != nil {
		return false, fmt.Errorf("following the operator's leader: %w", errors.Join(err, context.Cause(ctx)))
	}
	var moment []*protocolv1.ScaleMetricsUpdate
	for {
		update, err := stream.Recv()
		if err != nil {
			return followed, fmt.Errorf("following the operator's leader: %w", errors.Join(err, context.Cause(ctx)))
		}
		select {
		case word <- struct{}{}:
		default: // one is on its way
		}
		if moment = append(moment, update); update.More {
			continue
		}
		if !followed && !moment[0].Full {
			return false, errors.New("following the operator's leader: it begins with a change of what it has not sent")
		}
		if !followed {
			c.options.Log.Info("Following the operator's leader")
		}
		followed = true
		c.take(moment)
		moment = nil
	}
}

// watch ends a stream on which nothing comes.
func (c *Client) watch(ctx context.Context, end context.CancelCauseFunc, word <-chan struct{}) {
	timer := c.options.Clock.NewTimer(silence)
	defer func() { timer.Stop() }()
	for {
		select {
		case <-ctx.Done():
			return
		case <-word:
			timer.Stop()
			timer = c.options.Clock.NewTimer(silence)
		case <-timer.C():
			end(errSilent)
			return
		}
	}
}

func (c *Client) take(moment []*protocolv1.ScaleMetricsUpdate) {
	c.mu.Lock()
	news := c.state.take(moment, c.options.Clock.Now())
	c.mu.Unlock()
	if news {
		c.changed.Set()
	}
}

func (c *Client) lose() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.state.lose()
}
