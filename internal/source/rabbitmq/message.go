package rabbitmq

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"strconv"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/workpulling/workpulling/internal/source"
)

const (
	headerDeliveryCount = "x-delivery-count"
	// headerRoutingKey keeps the publisher's routing key in a moved message.
	headerRoutingKey = "x-workpulling-routing-key"
)

// isTransient says whether a header belongs to one delivery or route, and not to the message. In a
// copy, CC would reach further queues, and x-death could make the broker see a cycle and drop it.
func isTransient(header string) bool {
	switch header {
	case headerDeliveryCount, "x-acquired-count", "x-death", "CC", "BCC":
		return true
	}
	return strings.HasPrefix(header, "x-first-death-") || strings.HasPrefix(header, "x-last-death-")
}

func routingKeyOf(d *amqp.Delivery) string {
	if key, moved := d.Headers[headerRoutingKey].(string); moved {
		return key
	}
	return d.RoutingKey
}

// messageOf gives the same result for a delivery and for that of its copyOf, but for Handle and
// FirstDelivery. With runRepeats, a redelivery becomes a new job too: the job with its id may be
// that of an earlier message.
func messageOf(d *amqp.Delivery, generation string, runRepeats bool) source.Message {
	attributes := make(map[string]string, len(d.Headers)+1)
	set := func(name, value string) {
		if value != "" {
			attributes[name] = value
		}
	}
	set("routing-key", routingKeyOf(d))
	set("correlation-id", d.CorrelationId)
	set("reply-to", d.ReplyTo)
	set("content-encoding", d.ContentEncoding)
	set("message-type", d.Type)
	set("app-id", d.AppId)
	if !d.Timestamp.IsZero() {
		set("timestamp", textOf(d.Timestamp))
	}
	for name, value := range d.Headers {
		if !isTransient(name) && name != headerRoutingKey {
			attributes[name] = textOf(value)
		}
	}
	_, moved := d.Headers[headerRoutingKey]
	return source.Message{
		ID: d.MessageId, Generation: generation, ContentType: d.ContentType, Attributes: attributes, Body: d.Body,
		Handle: strconv.FormatUint(d.DeliveryTag, 10), AlwaysRun: runRepeats,
		FirstDelivery: !runRepeats && d.MessageId != "" && !d.Redelivered && !moved,
	}
}

// textOf writes the value of a header. Tables and arrays become JSON.
func textOf(value any) string {
	switch v := value.(type) {
	case nil:
		return ""
	case []byte:
		return string(v)
	case time.Time:
		return v.UTC().Format(time.RFC3339)
	case float32:
		return strconv.FormatFloat(float64(v), 'f', -1, 32)
	case float64:
		return strconv.FormatFloat(v, 'f', -1, 64)
	case amqp.Decimal:
		divisor := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(v.Scale)), nil)
		return new(big.Rat).SetFrac(big.NewInt(int64(v.Value)), divisor).FloatString(int(v.Scale))
	case amqp.Table, []any:
		if text, err := json.Marshal(v); err == nil { // JSON has no NaN
			return string(text)
		}
	}
	return fmt.Sprint(value)
}

// copyOf leaves out the user id, which the broker accepts only from that user, and the expiration.
func copyOf(d *amqp.Delivery) amqp.Publishing {
	headers := amqp.Table{headerRoutingKey: routingKeyOf(d)}
	maps.Copy(headers, d.Headers)
	maps.DeleteFunc(headers, func(name string, _ any) bool { return isTransient(name) })
	return amqp.Publishing{
		Headers: headers, ContentType: d.ContentType, ContentEncoding: d.ContentEncoding, DeliveryMode: amqp.Persistent,
		Priority: d.Priority, CorrelationId: d.CorrelationId, ReplyTo: d.ReplyTo, MessageId: d.MessageId,
		Timestamp: d.Timestamp, Type: d.Type, AppId: d.AppId, Body: d.Body,
	}
}
