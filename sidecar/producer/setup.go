package producer

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/fencing"
	"github.com/workpulling/workpulling/runtime/transport"
)

// newMember creates the member that runs this process's leader terms.
func (s *sidecar) newMember(document runtimeconfig.Producer, authenticator transport.Authenticator) (*member, error) {
	m := &member{
		log: s.Log.WithName("member"), queue: s.queue, shared: s.queue.shared, exclusive: s.Exclusive, dataDir: s.DataDir,
		probe:     func(ctx context.Context, address string) fencing.Answer { return probeMember(ctx, s.peer(address)) },
		watermark: openWatermarkFile(s.Options),
		times:     s.times,
		configure: s.configure,
		lowered:   s.lowered.Load,
		self:      fencing.Member{Pod: s.PodName, PodUID: s.Incarnation.PodUID, BootNonce: s.Incarnation.BootNonce},
	}
	m.openPosition(s.Options, document)
	m.sources.document = func() runtimeconfig.Producer { return s.document.Load().Value }
	m.sources.volatile = document.QueueType == queueMemory
	s.queue.isSource = func(name string) bool { return m.sources.configOf(name).Name != "" }
	m.halt = func(f delivery.Failed) (haltRecord, bool) { return haltOf(s.wanted.Load().Value, f) }
	m.nonce = func() int64 { return s.wanted.Load().Value.RecoverNonce }
	var listeningSince time.Time
	if s.guard != nil { // outside a cluster, workers are given the address
		listeningSince = time.Now() //nolint:forbidigo // the endpoint runs on the real clock
	}
	m.newProducer = func(owner, annotation string, failed func(delivery.Failed)) (*endpoint.Producer, int64) {
		document := s.wanted.Load().Value
		halted, err := haltedBy(s.HaltFile, annotation, document)
		if err != nil {
			s.Log.Error(err, "The record of an earlier failure can be neither read nor replaced: every restart ends here until it is removed")
		}
		return endpoint.NewProducer(endpoint.ProducerOptions{
			Config:           s.memory.controllerConfig(document),
			Queue:            s.memory.bound(s.queue, document, s.restart),
			Owner:            owner,
			Log:              s.Log.WithName("controller"),
			OperationTimeout: seconds(document.OperationTimeoutSec),
			Intake:           intakeOf(document),
			SuspendedTasks:   document.SuspendTasks,
			Results:          resultBounds(document),
			HandOver:         m.shared,
			Shared:           m.shared,
			ListeningSince:   listeningSince,
			Watermark:        m.watermark.latest,
			Halted:           halted,
			OnFailed: func(f delivery.Failed) {
				m.expect(m.nonce(), f.Cause)
				s.failed(f)
				failed(f)
			},
			OnCallbacks:    s.newSender(document).Wake,
			OnJobFailed:    s.OnJobFailed,
			OnWaiting:      m.noteWaiting,
			Authenticator:  authenticator,
			TracerProvider: s.TracerProvider,
			Flow:           document.Flow,
		}), document.RecoverNonce
	}
	if m.shared {
		if s.Host == "" {
			return nil, errors.New("the environment variable " + runtimeconfig.EnvPodIP + " is missing: the operator sets it when it builds the pod")
		}
		m.self.Intake, m.self.Streams = advertisedAddress(s.Host, s.IntakeAddress), advertisedAddress(s.Host, s.TransportAddress)
		m.lease = s.Lease
		if s.Options.Authenticator == nil {
			lease, err := fencing.NewLeaseFromFiles(s.APIDir, document.Namespace, runtimeconfig.ProducerName(document.Flow))
			if err != nil {
				return nil, err
			}
			m.lease = lease
		}
	}
	silence, interval := s.times()
	m.init(fencing.CandidateConfig{
		Self: m.self, Silence: silence, Beat: interval, Patience: ownerTimeout, Random: endpoint.CryptoRandom{}.Float64,
	})
	return m, nil
}

// Bounds of the interval at which members poll the queue's owner.
const (
	maxPollInterval = time.Second
	minPollInterval = 100 * time.Millisecond
)

// times returns how long a leader may be silent, which is spec.liveness.deadlineSeconds as for
// workers, and the interval at which members poll.
func (s *sidecar) times() (silence, interval time.Duration) {
	liveness := controllerConfig(s.wanted.Load().Value)
	return liveness.Deadline, min(max(liveness.Heartbeat/4, minPollInterval), maxPollInterval)
}

// configure applies the settings of the newest document to p.
func (s *sidecar) configure(p *endpoint.Producer) {
	s.configuring.Lock() // a takeover can race with an update, and the newer document must win
	defer s.configuring.Unlock()
	document := s.wanted.Load().Value
	p.SetStreamTimeout(seconds(document.StreamTimeoutSec))
	p.SetOperationTimeout(seconds(document.OperationTimeoutSec))
	p.SetResultBounds(resultBounds(document))
	p.Batches().SetCallbacks(document.BatchCallbacks)
	s.member.sender.Load().SetReceiver(receiverOf(document))
	p.Reconfigure(s.memory.controllerConfig(document))
	p.SuspendTasks(document.SuspendTasks) // first, so that resuming the flow in the same edit starts none of their jobs
	p.SetIntake(intakeOf(document))
	if runner := s.member.schedules(); runner != nil {
		runner.Configure(document.Schedules)
	}
}

// host returns the TLS server name that all producers of the flow share.
func (s *sidecar) host() string {
	document := s.document.Load().Value
	return runtimeconfig.ProducerHost(document.Flow, document.Namespace)
}

// peer returns the connection settings for the member at address.
func (s *sidecar) peer(address string) transport.Peer {
	return transport.Peer{Address: address, TLS: transport.ClientTLS(s.CAFile, s.host())}
}

// ownPeer is peer with this pod's token, for forwarding the app container's requests.
func (s *sidecar) ownPeer(address string) transport.Peer {
	peer := s.peer(address)
	peer.TokenFile = s.TokenFile
	return peer
}

// advertisedAddress combines host with the port of a listen address.
func advertisedAddress(host, address string) string {
	_, port, err := net.SplitHostPort(address)
	if err != nil {
		return ""
	}
	return net.JoinHostPort(host, port)
}

// lingerTime is how long a stopping member keeps forwarding requests, while Kubernetes removes it
// from the Services' endpoints.
const lingerTime = 3 * time.Second

// linger delays closing the intake by lingerTime, if there are other replicas to forward to.
func (s *sidecar) linger(ctx context.Context) {
	if s.document.Load().Value.Replicas < 2 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, lingerTime)
	defer cancel()
	s.member.follow(ctx)
}
