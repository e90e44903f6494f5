package heap

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/workpulling/workpulling/internal/testkit"
)

func TestALargeResponseCounts(t *testing.T) {
	for name, end := range map[string]func(caller *sender, held mem.BufferSlice){
		"until it is sent":             func(_ *sender, held mem.BufferSlice) { held.Free() },
		"until its connection ends":    func(caller *sender, _ mem.BufferSlice) { connOf(caller.ctx).Close() },
		"until its reader is too slow": func(*sender, mem.BufferSlice) { <-time.After(readTimeout) },
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Synctest(t, func(t *testing.T) {
				responses := NewBudget(logr.Discard(), 1).Responses("responses", 1)
				first, second, large := newSender(t, nil), newSender(t, nil), wrapperspb.Bytes(make([]byte, 2*freeBytes))
				held, _ := responses.Hold(first.ctx, large)
				if _, ok := responses.Hold(second.ctx, large); ok {
					t.Fatal("a second large response has room")
				}
				if _, ok := responses.Hold(second.ctx, wrapperspb.Bytes([]byte("small"))); !ok {
					t.Fatal("a small response has no room")
				}
				end(first, held.(mem.BufferSlice))
				synctest.Wait()
				if _, ok := responses.Hold(second.ctx, large); !ok {
					t.Error("the first response still counts")
				}
			})
		})
	}
}
