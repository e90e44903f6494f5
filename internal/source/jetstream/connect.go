// Package jetstream reads jobs from a durable pull consumer of NATS JetStream.
//
// The server delivers new messages before it redelivers those of a reader that died. For a flow with
// strict keys, a reader therefore waits until they are due, and sorts them. It fails if it misses a
// delivery, so that the next reader does the same.
package jetstream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/source"
)

const (
	// ackWait is that of a consumer that the source creates.
	ackWait = 5 * source.KeepEvery
	// requestTimeout bounds a request. A cluster without a leader may not answer at all.
	requestTimeout = 5 * time.Second
)

// New returns the adapter for a stream. consumer is the default of config.Consumer.
func New(config runtimeconfig.JetStreamSource, consumer string) source.Open {
	defaultName, resumeAt := config.Consumer == "", new(atomic.Uint64)
	config.Consumer = cmp.Or(config.Consumer, strings.ReplaceAll(consumer, ".", "_"))
	return func(ctx context.Context, settings source.Settings) (source.Reader, error) {
		conn, err := connect(config.URL, settings.Files)
		if err != nil {
			return nil, err
		}
		r := &reader{
			conn: conn, settings: settings, spec: config, defaultName: defaultName, resumeAt: resumeAt,
			held: map[string]*nats.Msg{}, aside: map[string]time.Time{},
		}
		if err := r.open(ctx); err != nil {
			err = classify(conn, err)
			conn.Close()
			return nil, err
		}
		return r, nil
	}
}

func connect(servers string, files source.Files) (*nats.Conn, error) {
	secret := map[string]string{}
	secure, err := files.TLS()
	for _, key := range []string{"url", "username", "password", "token", "nats.creds"} {
		if err == nil {
			secret[key], err = files.Secret(key)
		}
	}
	if err != nil {
		return nil, err
	}
	if servers = cmp.Or(secret["url"], servers); servers == "" {
		return nil, fmt.Errorf("%w: set spec.jetStream.url, or the key url of the source's Secret", source.ErrMisconfigured)
	}
	options := []nats.Option{
		nats.Name("workpulling-source"), nats.NoReconnect(), nats.UserInfo(secret["username"], secret["password"]),
		nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}), // classify reads the last error
	}
	if secret["token"] != "" {
		options = append(options, nats.Token(secret["token"]))
	}
	if secret["nats.creds"] != "" {
		options = append(options, nats.UserCredentials(filepath.Join(files.SecretDir, "nats.creds")))
	}
	if secure != nil {
		options = append(options, nats.Secure(secure))
	}
	conn, err := nats.Connect(servers, options...)
	if errors.As(err, new(*url.Error)) { // its text may quote the password
		return nil, fmt.Errorf("%w: the URL is no list of NATS servers", source.ErrMisconfigured)
	}
	return conn, classify(nil, err)
}

func (r *reader) open(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	r.pullSubject = jetstream.DefaultAPIPrefix + "CONSUMER.MSG.NEXT." + r.spec.Stream + "." + r.spec.Consumer
	r.inbox = r.conn.NewInbox()
	err := r.findOrCreateConsumer(ctx)
	if err != nil {
		return fmt.Errorf("opening the consumer %s of the stream %s: %w", r.spec.Consumer, r.spec.Stream, err)
	}
	info := r.consumer.CachedInfo()
	if olderThan(r.conn.ConnectedServerVersion(), 2, 10, 29) {
		r.settings.Log.Info("This NATS version is not supported, and may repeat or skip messages after a crash; upgrade to 2.10.29 or later",
			"version", r.conn.ConnectedServerVersion())
	}
	r.config, r.created, r.delivered = info.Config, info.Created, info.Delivered.Consumer
	wait := redeliveryWait(info.Config) + time.Second
	r.inherited, r.inheritedUpTo = info.NumAckPending, info.Delivered.Stream
	r.inheritedDue = time.Now().Add(wait) //nolint:forbidigo // for a report
	if r.settings.Strict && !r.settings.Standby && info.NumAckPending > 0 {
		r.settings.Log.Info("Waiting for the redelivery of unacknowledged messages, to keep their order", "wait", wait.String())
		r.redeliveriesDue, r.orderedFrom = time.After(wait), r.inheritedDue
	}
	if r.deliveries, err = r.conn.SubscribeSync(r.inbox + ".pull.*"); err != nil {
		return err
	}
	r.confirmations, err = r.conn.SubscribeSync(r.inbox + ".ack")
	return errors.Join(err, r.deliveries.SetPendingLimits(-1, -1)) // each pull has its own limits
}

// olderThan compares a server's version with a release. An unknown format counts as new.
func olderThan(version string, release ...int) bool {
	var major, minor, patch int
	_, err := fmt.Sscanf(version, "%d.%d.%d", &major, &minor, &patch)
	return err == nil && slices.Compare([]int{major, minor, patch}, release) < 0
}

// classify wraps the error of package source that fits err. conn may be nil.
func classify(conn *nats.Conn, err error) error {
	if err == nil {
		return nil
	}
	// The server reports a missing permission out of band, and the request times out.
	if conn != nil && conn.LastError() != nil && !errors.Is(err, conn.LastError()) {
		err = fmt.Errorf("%w: %w", err, conn.LastError())
	}
	is := func(targets ...error) bool {
		return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
	}
	api, _ := errors.AsType[*jetstream.APIError](err)
	switch {
	case is(nats.ErrAuthorization, nats.ErrAuthExpired, nats.ErrAuthRevoked, nats.ErrAccountAuthExpired, nats.ErrPermissionViolation):
		return fmt.Errorf("%w: %w", source.ErrCredentials, err)
	case is(jetstream.ErrStreamNotFound, jetstream.ErrConsumerNotFound):
		return fmt.Errorf("%w: %w", source.ErrNotFound, err)
	case api != nil && (api.ErrorCode == 10099 || api.ErrorCode == 10100): // a work queue's consumers overlap
		return source.WithRemedy(fmt.Errorf("%w: %w", source.ErrMisconfigured, err), "name the stream's existing consumer in spec.jetStream.consumer")
	case api != nil && api.Code == 400, is(jetstream.ErrNotPullConsumer, jetstream.ErrInvalidStreamName, jetstream.ErrInvalidConsumerName,
		jetstream.ErrConsumerMultipleFilterSubjectsNotSupported, jetstream.ErrJetStreamNotEnabledForAccount, nats.ErrSecureConnWanted):
		return fmt.Errorf("%w: %w", source.ErrMisconfigured, err)
	}
	return err
}
