package source

import (
	"cmp"
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/protocol"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// maxRemembered bounds how many set-aside messages a pod counts by itself.
const maxRemembered = 10_000

// maxEmptyMeasurements is how often in a row, about once a second, the broker may count messages
// that the source asks for and does not get.
const maxEmptyMeasurements = 60

// state is what the sessions and the reports of a Loop share.
type state struct {
	options Options
	// granted wakes the session after each grant, and reportDue asks for a report at once.
	granted, reportDue chan struct{}

	mu      sync.Mutex
	latest  *pb.SourceGrant // nil if there is none, or it has expired
	address string
	// received counts the messages of all sessions, and may grow up to limit. Of those, unstored are
	// not part of the producer's counts yet.
	received, limit, unstored int
	// These are the values of received at the start of the latest measurement, and of that in depth.
	receivedAtMeasurement, receivedAtDepth int

	broker, producer  condition // producer is zero while the reports arrive
	depth             Depth
	emptyMeasurements int
	stored, skipped   uint64
	consumer          Consumer
	// aside has the time at which each message was last set aside, by generation and id.
	aside        map[[2]string]time.Time
	asideMessage string
}

type condition struct{ reason, cause, remedy string }

func (c condition) message() string { return strings.TrimSuffix(c.cause+"; "+c.remedy, "; ") }

func newState(options Options) *state {
	return &state{
		options: options, granted: make(chan struct{}, 1), reportDue: make(chan struct{}, 1),
		broker: condition{reason: runtimeconfig.SourceConnecting}, aside: map[[2]string]time.Time{}, consumer: options.Consumer,
	}
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func (s *state) grant() *pb.SourceGrant {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.latest
}

func (s *state) producerAddress() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.address
}

// room notes how many messages are not stored yet, and returns how many more may be received.
func (s *state) room(unstored int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if unstored < s.unstored && (s.wantsRoom() || s.readsFarAhead()) {
		signal(s.reportDue)
	}
	s.unstored = unstored
	return s.limit - s.received
}

// wantsRoom reports whether half of the latest grant is used.
func (s *state) wantsRoom() bool {
	return !s.options.Suspended && s.limit-s.received <= roomOf(s.latest)/2
}

// readsFarAhead reports whether a whole backlog can move into the flow between two measurements. The
// reported depth must then fall as the flow's counts rise, or autoscalers would count jobs twice.
func (s *state) readsFarAhead() bool { return s.latest.GetJobs().GetMinJobs() > 0 }

func roomOf(grant *pb.SourceGrant) int { return int(grant.GetRoom() + grant.GetRoomWithCredit()) }

func (s *state) noteReceived(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.received += n
	s.unstored += n
	if n > 0 {
		s.emptyMeasurements = 0
	}
}

// report returns the next report, and how many messages the producer's answer will have counted.
func (s *state) report() (report *pb.SourceReport, decided int) {
	status := s.status(false)
	s.mu.Lock()
	defer s.mu.Unlock()
	return &pb.SourceReport{Status: status, Wait: s.latest != nil && s.wantsRoom()}, s.received - s.unstored
}

func (s *state) noteGrant(grant *pb.SourceGrant, decided int, address string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.latest == nil || s.latest.GetActive() != grant.GetActive() {
		s.options.Log.Info("Connected to the flow's producer", "active", grant.GetActive())
	}
	s.latest, s.address, s.producer = grant, address, condition{}
	if !s.options.Suspended {
		s.limit = decided + roomOf(grant)
		if roomOf(grant) > 0 && s.limit <= s.received && s.unstored == 0 {
			signal(s.reportDue) // the grant was used up while it was under way
		}
	}
	signal(s.granted)
}

func (s *state) expireGrant() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.latest, s.limit = nil, 0
	signal(s.granted)
}

func (s *state) noteProducer(reason, message string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if reason != s.producer.reason {
		s.options.Log.Info("The source cannot read", "reason", reason, "cause", message)
	}
	s.producer, s.limit = condition{reason: reason, cause: message}, 0
}

// noteBroker records why there is no Reader, and returns whether the source was reading until now.
func (s *state) noteBroker(reason, cause, remedy string) (worked bool) {
	now := condition{reason, protocol.ClipReason(cause), remedy}
	s.mu.Lock()
	defer s.mu.Unlock()
	if reason != s.broker.reason {
		if cause != "" {
			s.options.Log.Info("The source cannot read", "reason", reason, "cause", now.message())
		}
		signal(s.reportDue)
	}
	worked = s.broker.reason == runtimeconfig.SourceReading
	s.broker, s.depth.Known = now, false
	return worked
}

// beginDepth notes the start of a measurement.
func (s *state) beginDepth() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.receivedAtMeasurement = s.received
}

// noteDepth records a measurement. It ends a failure only if the session has lasted.
func (s *state) noteDepth(depth Depth, lasted bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.broker.reason != runtimeconfig.SourceReading {
		if !lasted && s.broker.reason != runtimeconfig.SourceConnecting {
			return
		}
		s.options.Log.Info("Connected to the broker")
		s.broker = condition{reason: runtimeconfig.SourceReading}
		signal(s.reportDue)
	}
	s.emptyMeasurements++
	asking := s.latest.GetRoom() > 0 && s.limit > s.received && s.unstored == 0
	if !asking || depth.Waiting == 0 || depth.Blocked.Cause != "" {
		s.emptyMeasurements = 0
	}
	if s.emptyMeasurements > maxEmptyMeasurements {
		depth.Blocked = Trouble{
			"the broker counts waiting messages, but has delivered none for over a minute",
			"check the broker for other consumers of the queue, and for limits on this one",
		}
	}
	s.depth = depth
	if depth.AsideReason != "" {
		s.asideMessage = describeAside(depth.AsideID, depth.AsideReason)
	}
	if !depth.Repeated {
		s.receivedAtDepth = s.receivedAtMeasurement
	}
	// A message that has not come back was removed from the broker.
	maps.DeleteFunc(s.aside, func(_ [2]string, at time.Time) bool {
		return time.Since(at) > 2*RetryAsideAfter //nolint:forbidigo // for a report
	})
}

// noteStandbyDepth records a measurement outside a session, for the metrics.
func (s *state) noteStandbyDepth(depth Depth) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.depth.Known, s.depth.Waiting = depth.Known, depth.Waiting
}

// noteConsumer returns whether the consumer is another than before.
func (s *state) noteConsumer(consumer Consumer) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if consumer.Name == s.consumer.Name {
		return false
	}
	s.consumer = consumer
	signal(s.reportDue)
	return true
}

func (s *state) noteSkipped(m Message) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.skipped++
	if s.skipped == 1 {
		s.options.Log.Info("A message repeats the id and content of an earlier one and does not run; further ones are only counted",
			"message", m.ID, "remedy", "to run such messages, set spec.rabbitMQ.repeatedIDs to Run")
	}
}

func (s *state) noteStored(messages []Message) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stored += uint64(len(messages))
	for _, m := range messages {
		delete(s.aside, [2]string{m.Generation, m.ID})
	}
}

func (s *state) noteAside(m Message, reason string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.aside) < maxRemembered {
		s.aside[[2]string{m.Generation, m.ID}] = time.Now() //nolint:forbidigo // for a report
	}
	s.asideMessage = describeAside(m.ID, reason)
	signal(s.reportDue)
}

func describeAside(id, reason string) string {
	return protocol.ClipReason(fmt.Sprintf("message %.100q cannot become a job: %s", id, reason))
}

// status returns the source's status. A report leaves out the failures of earlier reports.
func (s *state) status(withProducer bool) *pb.SourceStatus {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.broker
	paused := condition{reason: s.latest.GetPausedReason(), cause: s.latest.GetPausedMessage()}
	switch reading := now.reason == runtimeconfig.SourceReading; {
	case withProducer && s.producer.reason != "":
		now = s.producer
	case paused.reason == runtimeconfig.SourceFlowNotDurable, reading && paused.reason != "":
		now = paused
	case reading && s.options.Suspended:
		now = condition{reason: runtimeconfig.SourcePaused, cause: "the source is suspended"}
	case reading && s.depth.Blocked.Cause != "":
		now = condition{runtimeconfig.SourceBlocked, s.depth.Blocked.Cause, s.depth.Blocked.Remedy}
	}
	status := &pb.SourceStatus{
		Name: s.options.Name, PodName: s.options.Pod, ConfigHash: s.options.ConfigHash,
		Reason: now.reason, Message: now.message(), Cause: now.cause, Remedy: now.remedy,
		StoredTotal: s.stored, SetAside: s.depth.SetAside, SkippedRepeats: s.skipped, Jobs: s.latest.GetJobs(),
		UnappliedCause: s.depth.Unapplied.Cause, UnappliedRemedy: s.depth.Unapplied.Remedy,
	}
	if s.consumer.Name != "" {
		status.Consumer = &pb.SourceConsumer{Name: s.consumer.Name}
		if s.consumer.Created {
			status.Consumer.InitialMessages = new(s.consumer.Pending)
		}
	}
	if !s.depth.CountsAside {
		status.SetAside = max(status.GetSetAside(), int64(len(s.aside)))
	}
	if status.GetSetAside() > 0 {
		status.SetAsideMessage = cmp.Or(s.asideMessage, "a message from before the source started, whose cause is reported at its next try")
	}
	waiting := s.depth.Waiting
	if s.readsFarAhead() {
		waiting = max(0, waiting-int64(s.received-s.receivedAtDepth))
	}
	if s.depth.Known {
		status.Depth = new(waiting + int64(s.unstored))
	}
	return status
}
