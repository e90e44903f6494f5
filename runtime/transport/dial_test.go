package transport

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/internal/testkit"
)

// A silent address delays the dial by the stagger at most, and no connection is left open.
func TestDialFirst(t *testing.T) { testkit.Synctest(t, testDialFirst) }

func testDialFirst(t *testing.T) {
	open := make(chan net.Conn, 8)
	dial := func(ctx context.Context, host string) (net.Conn, error) {
		switch host {
		case "silent":
			<-ctx.Done()
			return nil, ctx.Err()
		case "refusing":
			return nil, errors.New("refused")
		case "late":
			<-ctx.Done() // it connects although nobody waits any more
		}
		conn, other := net.Pipe()
		open <- other
		return conn, nil
	}
	for name, hosts := range map[string][]string{
		"the first":                {"fine"},
		"after a refusal":          {"refusing", "fine"},
		"beside a silent one":      {"silent", "fine"},
		"beside one that is late":  {"late", "fine"},
		"after all kinds":          {"silent", "refusing", "late", "fine"},
		"the last of several dead": {"silent", "silent", "silent", "fine"},
	} {
		began := time.Now()
		conn, err := dialFirst(t.Context(), hosts, dial)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if took := time.Since(began); took > time.Duration(len(hosts)-1)*dialStagger {
			t.Errorf("%s: it took %s", name, took)
		}
		conn.Close()
	}
	if _, err := dialFirst(t.Context(), []string{"refusing", "refusing"}, dial); err == nil {
		t.Error("connected to nobody")
	}
	if _, err := dialFirst(t.Context(), nil, dial); err == nil {
		t.Error("connected without an address")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if _, err := dialFirst(ctx, []string{"silent"}, dial); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("%v", err)
	}
	for range 8 { // every connection was closed, including the two late ones
		other := <-open
		_ = other.SetReadDeadline(time.Now().Add(5 * time.Second))
		if _, err := other.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Errorf("a connection was left open: %v", err)
		}
	}
}

// A hint is used once, and an empty one is ignored.
func TestRouteForgetsAHint(t *testing.T) {
	var route Route
	route.setHint("10.0.0.1:9443")
	route.setHint("")
	if got := route.takeHint(); got != "10.0.0.1:9443" {
		t.Errorf("%q", got)
	}
	if got := route.takeHint(); got != "" {
		t.Errorf("%q is used again", got)
	}
	var none *Route
	none.setHint("x")
	if none.takeHint() != "" {
		t.Error("a missing route knows something")
	}
}

func TestAProducerIsAlsoDialledAtItsStableName(t *testing.T) {
	for _, tc := range []struct {
		name         string
		cached, want []string
	}{
		{"a-producer.shop.svc", []string{"10.0.0.1"}, []string{"10.0.0.1", "a-intake.shop.svc"}},
		{"a-producer.shop.svc", nil, []string{"a-intake.shop.svc"}},
		{"a-producer.shop.invalid", []string{"10.0.0.1"}, []string{"10.0.0.1"}},
		{"operator.shop.svc", nil, nil},
	} {
		got, err := hostsToDial(t.Context(), tc.name, func(context.Context, string) ([]string, error) {
			if tc.cached == nil {
				return nil, &net.DNSError{IsNotFound: true}
			}
			return tc.cached, nil
		})
		if diff := cmp.Diff(tc.want, got); diff != "" || (err != nil) != (tc.want == nil) {
			t.Errorf("%s with %v: %s %v", tc.name, tc.cached, diff, err)
		}
	}
}
