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

// newMember makes this process's part in the flow.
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
			Results:          resultBounds(document),
			HandOver:         m.shared,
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

// Bounds of the pace at which members look for each other.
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

// configure puts the tunables of the newest document in force.
func (s *sidecar) configure(p *endpoint.Producer) {
	s.configuring.Lock() // a takeover and a new version may come at once, and the older must not be the last word
	defer s.configuring.Unlock()
	document := s.wanted.Load().Value
	p.SetStreamTimeout(seconds(document.StreamTimeoutSec))
	p.SetOperationTimeout(seconds(document.OperationTimeoutSec))
	p.SetResultBounds(resultBounds(document))
	s.member.sender.Load().SetReceiver(receiverOf(document))
	p.Reconfigure(s.memory.controllerConfig(document))
	p.SetIntake(intakeOf(document))
}

// host is the name that every producer of the flow proves.
func (s *sidecar) host() string {
	document := s.document.Load().Value
	return runtimeconfig.ProducerHost(document.Flow, document.Namespace)
}

// peer is the member at an address.
func (s *sidecar) peer(address string) transport.Peer {
	return transport.Peer{Address: address, TLS: transport.ClientTLS(s.CAFile, s.host())}
}

// ownPeer is the member at an address, for what the app beside sends there: it goes with this pod's token.
func (s *sidecar) ownPeer(address string) transport.Peer {
	peer := s.peer(address)
	peer.TokenFile = s.TokenFile
	return peer
}

// reachedAt is where others find what listens on address.
func advertisedAddress(host, address string) string {
	_, port, err := net.SplitHostPort(address)
	if err != nil {
		return ""
	}
	return net.JoinHostPort(host, port)
}

// lingerTime is how long a member that has resigned still passes requests on, until the Services have left it out.
const lingerTime = 3 * time.Second

// linger passes requests on before the intake closes, where there are others to pass them on to.
func (s *sidecar) linger(ctx context.Context) {
	if s.document.Load().Value.Replicas < 2 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, lingerTime)
	defer cancel()
	s.member.follow(ctx)
}
