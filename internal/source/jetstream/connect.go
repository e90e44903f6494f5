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
	config.Consumer = cmp.Or(config.Consumer, strings.ReplaceAll(consumer, ".", "_"))
	return func(ctx context.Context, settings source.Settings) (source.Reader, error) {
		conn, err := connect(config.URL, settings.Files)
		if err != nil {
			return nil, err
		}
		r := &reader{conn: conn, settings: settings, held: map[string]*nats.Msg{}, aside: map[string]time.Time{}}
		if err := r.open(ctx, config); err != nil {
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

func (r *reader) open(ctx context.Context, config runtimeconfig.JetStreamSource) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	js, err := jetstream.New(r.conn)
	if err != nil {
		return err
	}
	r.consumer, err = js.Consumer(ctx, config.Stream, config.Consumer)
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		// Messages that are set aside stay pending, so a limit on those could stop all others.
		wanted := jetstream.ConsumerConfig{
			Durable: config.Consumer, AckPolicy: jetstream.AckExplicitPolicy, AckWait: ackWait, MaxAckPending: -1, FilterSubjects: config.Subjects,
		}
		if len(config.Subjects) == 1 { // servers before 2.10 know only this field
			wanted.FilterSubject, wanted.FilterSubjects = config.Subjects[0], nil
		}
		r.consumer, err = js.CreateConsumer(ctx, config.Stream, wanted)
	}
	if err != nil {
		return fmt.Errorf("opening the consumer %s of the stream %s: %w", config.Consumer, config.Stream, err)
	}
	info := r.consumer.CachedInfo()
	if err := checkConsumer(info.Config); err != nil {
		return err
	}
	r.config, r.stream, r.delivered = info.Config, config.Stream, info.Delivered.Consumer
	r.pullSubject = jetstream.DefaultAPIPrefix + "CONSUMER.MSG.NEXT." + config.Stream + "." + config.Consumer
	wait := slices.Max(append([]time.Duration{info.Config.AckWait}, info.Config.BackOff...)) + time.Second
	r.inherited, r.inheritedUpTo = info.NumAckPending, info.Delivered.Stream
	r.inheritedDue = time.Now().Add(wait) //nolint:forbidigo // for a report
	if r.settings.Strict && info.NumAckPending > 0 {
		r.settings.Log.Info("Waiting for the redelivery of unacknowledged messages, to keep their order", "wait", wait.String())
		r.redeliveriesDue = time.After(wait)
	}
	r.inbox = r.conn.NewInbox()
	if r.deliveries, err = r.conn.SubscribeSync(r.inbox + ".pull.*"); err != nil {
		return err
	}
	r.confirmations, err = r.conn.SubscribeSync(r.inbox + ".ack")
	return errors.Join(err, r.deliveries.SetPendingLimits(-1, -1)) // each pull has its own limits
}

// checkConsumer refuses a consumer that would lose messages.
func checkConsumer(config jetstream.ConsumerConfig) error {
	var wanted string
	switch {
	case config.AckPolicy != jetstream.AckExplicitPolicy:
		wanted = "the ack policy explicit"
	case config.MaxDeliver > 0:
		wanted = "max_deliver -1, because the flow does the retries"
	case config.HeadersOnly:
		wanted = "headers_only false"
	default:
		return nil
	}
	return fmt.Errorf("%w: the consumer %s needs %s; edit it, or name a new one", source.ErrMisconfigured, config.Durable, wanted)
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
	case api != nil && api.Code == 400, is(jetstream.ErrNotPullConsumer, jetstream.ErrInvalidStreamName, jetstream.ErrInvalidConsumerName,
		jetstream.ErrConsumerMultipleFilterSubjectsNotSupported, jetstream.ErrJetStreamNotEnabledForAccount, nats.ErrSecureConnWanted):
		return fmt.Errorf("%w: %w", source.ErrMisconfigured, err)
	}
	return err
}
