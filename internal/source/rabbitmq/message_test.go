package rabbitmq

import (
	"errors"
	"math"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/source"
)

func TestHeaderValuesBecomeText(t *testing.T) {
	for _, c := range []struct {
		value any
		want  string
	}{
		{nil, ""},
		{true, "true"},
		{byte(200), "200"},
		{int64(math.MinInt64), "-9223372036854775808"},
		{float32(0.1), "0.1"},
		{1e21, "1000000000000000000000"},
		{amqp.Decimal{Scale: 3, Value: -50}, "-0.050"},
		{time.Unix(0, 0), "1970-01-01T00:00:00Z"},
		{[]byte{0xff}, "\xff"},
		{amqp.Table{"b": []any{int16(1), nil}, "a": "x"}, `{"a":"x","b":[1,null]}`},
		{[]any{math.NaN()}, "[NaN]"},
	} {
		if got := textOf(c.value); got != c.want {
			t.Errorf("%#v becomes %q, want %q", c.value, got, c.want)
		}
	}
}

func TestBadURLIsReportedWithoutItsPassword(t *testing.T) {
	_, err := brokerOf(runtimeconfig.RabbitMQSource{URL: "amqp://app:hunter%zz@broker"}, source.Files{})
	if !errors.Is(err, source.ErrMisconfigured) || strings.Contains(err.Error(), "hunter") {
		t.Errorf("the error is %v", err)
	}
}

func TestOwnQueueNamesFitTheProtocol(t *testing.T) {
	long := strings.Repeat("q", 254)
	if a, b := ownQueue("returned", long+"a"), ownQueue("returned", long+"b"); len(a) > math.MaxUint8 || a == b {
		t.Errorf("the names are %s and %s", a, b)
	}
}
