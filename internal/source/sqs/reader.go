package sqs

import (
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"golang.org/x/sync/errgroup"

	"github.com/workpulling/workpulling/internal/source"
)

const (
	// maxEntries is the service's limit for the messages of one request.
	maxEntries = 10
	// visibility replaces the queue's own timeout. It is how long the messages of a killed source stay
	// hidden. Every keepsPerExtension calls of Keep renew it.
	visibility        = 30 * time.Second
	keepsPerExtension = 3
	// shortWait is the least that a request can ask for: 0 means the queue's own setting.
	shortWait      = time.Second
	releaseTimeout = 4 * time.Second
	// pollWait is short, because a source that stops waits for its poll, for up to pollGrace. The service
	// can give messages to a poll whose client has left, which hides them and uses up a receive.
	pollWait  = 2 * time.Second
	pollGrace = 2 * pollWait
	// drainedAfter is how long polls must find nothing to overrule the count. A single one can miss
	// messages. blockedAfter exceeds the minute by which the count can lag.
	drainedAfter = 20 * time.Second
	blockedAfter = 90 * time.Second
)

// receipt is a message that the reader holds.
type receipt struct {
	id, group string
	// handle is that of the latest delivery. With an older one, a deletion may succeed without effect.
	handle string
	keeps  int
}

type reader struct {
	queue      queue
	client     *sqs.Client
	hangUp     func()
	maxPayload int
	identity   identity
	// hiding keeps an extension from shortening the time of a message that is being set aside.
	hiding sync.Mutex

	mu   sync.Mutex
	held map[string]*receipt // by message id
	// ready estimates the visible messages, or is -1 if the service does not tell.
	ready int
	// polling is true during Receive.
	polling bool
	// emptyFor is how long polls have found nothing although the reader held nothing, and withheldFor
	// how long the service has also counted messages.
	emptyFor, withheldFor time.Duration
	// asideUntil is when the last message that this reader has set aside returns.
	asideUntil time.Time
}

// Receive implements source.Reader. If a first request comes back full, more follow in parallel.
// Those of a FIFO queue get different groups, because a group with a hidden message is locked.
func (r *reader) Receive(ctx context.Context, limit source.Limit) ([]source.Message, error) {
	poll, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(pollGrace, cancel) })
	defer stop()
	r.mu.Lock()
	r.polling = true
	idle := len(r.held) == 0
	r.mu.Unlock()
	messages, err := r.receive(poll, min(limit.Messages, maxEntries), pollWait)
	r.mu.Lock()
	r.polling = false
	if err == nil && idle && len(messages) == 0 {
		r.emptyFor, r.withheldFor = r.emptyFor+pollWait, r.withheldFor+pollWait
	} else {
		r.emptyFor, r.withheldFor = 0, 0
	}
	ready := r.ready
	r.mu.Unlock()
	if len(messages) < maxEntries || ctx.Err() != nil {
		return messages, err
	}

	largest := 1
	for _, m := range messages {
		largest = max(largest, len(m.Body))
	}
	wanted := min(limit.Messages, limit.Bytes/largest) - len(messages)
	if ready >= 0 { // a request that finds nothing delays the others by shortWait
		wanted = min(wanted, ready)
	}
	more := make([][]source.Message, (max(wanted, 0)+maxEntries-1)/maxEntries)
	var requests errgroup.Group
	for i := range more {
		requests.Go(func() (err error) {
			more[i], err = r.receive(poll, min(wanted-i*maxEntries, maxEntries), shortWait)
			return err
		})
	}
	if err := requests.Wait(); err != nil {
		return nil, err
	}
	return append(messages, slices.Concat(more...)...), nil
}

func (r *reader) receive(ctx context.Context, count int, wait time.Duration) (messages []source.Message, err error) {
	request := &sqs.ReceiveMessageInput{
		QueueUrl: &r.queue.url, MaxNumberOfMessages: int32(count), WaitTimeSeconds: int32(wait.Seconds()),
		VisibilityTimeout: int32(visibility.Seconds()), MessageAttributeNames: []string{"All"},
		MessageSystemAttributeNames: []types.MessageSystemAttributeName{
			types.MessageSystemAttributeNameMessageGroupId, types.MessageSystemAttributeNameAWSTraceHeader,
		},
	}
	if r.queue.fifo { // if a reply is lost, the SDK's retry gets the same messages
		request.ReceiveRequestAttemptId = aws.String(rand.Text())
	}
	reply, err := r.client.ReceiveMessage(ctx, request)
	if err != nil {
		return nil, r.identity.explain(classify(err))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, received := range reply.Messages {
		m := r.messageOf(received)
		if r.held[m.ID] == nil {
			messages = append(messages, m)
		}
		r.held[m.ID] = &receipt{id: m.ID, group: m.Key, handle: aws.ToString(received.ReceiptHandle)}
		if r.ready > 0 {
			r.ready--
		}
	}
	return messages, nil
}

func (r *reader) messageOf(received types.Message) source.Message {
	m := source.Message{ID: aws.ToString(received.MessageId), Generation: r.queue.region + r.queue.path, Attributes: map[string]string{}}
	if body := aws.ToString(received.Body); len(body) > r.maxPayload {
		m.OmittedBytes = int64(len(body))
	} else {
		m.Body = []byte(body)
	}
	// On a standard queue a group only names a tenant, and has no order.
	if group := received.Attributes[string(types.MessageSystemAttributeNameMessageGroupId)]; r.queue.fifo {
		m.Key, m.HoldsKey = group, true
	} else if group != "" {
		m.Attributes["message-group-id"] = group
	}
	if trace := received.Attributes[string(types.MessageSystemAttributeNameAWSTraceHeader)]; trace != "" {
		m.Attributes["aws-trace-header"] = trace
	}
	for name, value := range received.MessageAttributes {
		m.Attributes[name] = aws.ToString(value.StringValue) + string(value.BinaryValue)
	}
	return m
}

// release forgets messages, and returns their receipts.
func (r *reader) release(messages ...source.Message) (receipts []*receipt) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range messages {
		if held := r.held[m.ID]; held != nil {
			receipts = append(receipts, held)
			delete(r.held, m.ID)
		}
	}
	return receipts
}

// inBatches sends one request for every maxEntries receipts. A request can succeed although some of
// its entries fail. That is an error, unless matters says that the receipt is no longer needed.
func inBatches(receipts []*receipt, matters func(*receipt) bool, send func([]*receipt) ([]types.BatchResultErrorEntry, error)) error {
	var requests errgroup.Group
	for batch := range slices.Chunk(receipts, maxEntries) {
		requests.Go(func() error {
			failed, err := send(batch)
			for _, entry := range failed {
				i := slices.IndexFunc(batch, func(held *receipt) bool { return held.id == aws.ToString(entry.Id) })
				if i < 0 || matters(batch[i]) {
					return fmt.Errorf("message %s: %s: %s", aws.ToString(entry.Id), aws.ToString(entry.Code), aws.ToString(entry.Message))
				}
			}
			return classify(err)
		})
	}
	return requests.Wait()
}

func always(*receipt) bool { return true }

// Ack implements source.Reader.
func (r *reader) Ack(ctx context.Context, messages []source.Message) error {
	return inBatches(r.release(messages...), always, func(batch []*receipt) ([]types.BatchResultErrorEntry, error) {
		request := &sqs.DeleteMessageBatchInput{QueueUrl: &r.queue.url}
		for _, held := range batch {
			request.Entries = append(request.Entries, types.DeleteMessageBatchRequestEntry{Id: &held.id, ReceiptHandle: &held.handle})
		}
		reply, err := r.client.DeleteMessageBatch(ctx, request)
		if err != nil {
			return nil, err
		}
		return reply.Failed, nil
	})
}

// hide sets the visibility timeout of messages, counted from now.
func (r *reader) hide(ctx context.Context, receipts []*receipt, timeout time.Duration, matters func(*receipt) bool) error {
	return inBatches(receipts, matters, func(batch []*receipt) ([]types.BatchResultErrorEntry, error) {
		request := &sqs.ChangeMessageVisibilityBatchInput{QueueUrl: &r.queue.url}
		for _, held := range batch {
			request.Entries = append(request.Entries, types.ChangeMessageVisibilityBatchRequestEntry{
				Id: &held.id, ReceiptHandle: &held.handle, VisibilityTimeout: int32(timeout.Seconds()),
			})
		}
		reply, err := r.client.ChangeMessageVisibilityBatch(ctx, request)
		if err != nil {
			return nil, err
		}
		return reply.Failed, nil
	})
}

// Keep implements source.Reader. It fails for a handle that is stale or 12 hours old, and the next
// Reader then receives the message with a new one.
func (r *reader) Keep(ctx context.Context, messages []source.Message) error {
	r.hiding.Lock()
	defer r.hiding.Unlock()
	var due []*receipt
	r.mu.Lock()
	for _, m := range messages {
		if held := r.held[m.ID]; held != nil {
			if held.keeps++; held.keeps%keepsPerExtension == 0 {
				due = append(due, held)
			}
		}
	}
	r.mu.Unlock()
	return r.hide(ctx, due, visibility, func(held *receipt) bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		return r.held[held.id] == held
	})
}

// SetAside implements source.Reader. While the message is hidden, a FIFO queue withholds its group.
func (r *reader) SetAside(ctx context.Context, message source.Message, _ string) error {
	r.hiding.Lock()
	defer r.hiding.Unlock()
	if err := r.hide(ctx, r.release(message), source.RetryAsideAfter, always); err != nil || !message.HoldsKey {
		return err
	}
	var behind []*receipt
	r.mu.Lock()
	r.asideUntil = time.Now().Add(source.RetryAsideAfter) //nolint:forbidigo // for a report
	for id, held := range r.held {
		if held.group == message.Key {
			behind = append(behind, held)
			delete(r.held, id)
		}
	}
	r.mu.Unlock()
	return r.hide(ctx, behind, 0, func(*receipt) bool { return false }) // otherwise their timeout releases them
}

// Depth implements source.Reader.
func (r *reader) Depth(ctx context.Context) (source.Depth, error) {
	const visible = types.QueueAttributeNameApproximateNumberOfMessages
	reply, err := r.client.GetQueueAttributes(ctx, &sqs.GetQueueAttributesInput{QueueUrl: &r.queue.url, AttributeNames: []types.QueueAttributeName{visible}})
	if err != nil && !isDenied(err) {
		return source.Depth{}, r.identity.explain(classify(err))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ready = -1
	if err == nil {
		if count, err := strconv.Atoi(reply.Attributes[string(visible)]); err == nil {
			r.ready = count
		}
	}
	if r.ready <= 0 || time.Now().Before(r.asideUntil) { //nolint:forbidigo // for a report
		r.withheldFor = 0
	}
	if r.polling && r.withheldFor >= blockedAfter {
		return source.Depth{Known: true, Blocked: source.Trouble{
			Cause:  fmt.Sprintf("SQS counts %d messages but delivers none: an earlier message of their group is in flight, or too many messages are", r.ready),
			Remedy: "stop the queue's other consumers, or wait five minutes for a message that was set aside before the source connected",
		}}, nil
	}
	// The count lags, and includes the groups behind a message that is set aside.
	if r.polling && r.emptyFor >= drainedAfter {
		return source.Depth{Known: true}, nil
	}
	return source.Depth{Known: r.ready >= 0, Waiting: int64(max(r.ready, 0))}, nil
}

// Close implements source.Reader.
func (r *reader) Close() {
	defer r.hangUp()
	ctx, cancel := context.WithTimeout(context.Background(), releaseTimeout)
	defer cancel()
	_ = r.hide(ctx, slices.Collect(maps.Values(r.held)), 0, always) // otherwise their timeout releases them
}
