package heap

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
)

// readTimeout is how long a caller may take to read a large response.
const readTimeout = time.Minute

// Responses bounds the large responses of unary gRPC calls. gRPC keeps a response after its handler
// has returned, for as long as the caller takes to read it.
type Responses struct {
	bytes    int64
	room     *semaphore.Weighted
	throttle func()
}

// Responses returns room for that many bytes, and for one response of any size. Refusals are counted
// under name.
func (b *Budget) Responses(name string, bytes int64) *Responses {
	return &Responses{bytes: bytes, room: semaphore.NewWeighted(bytes), throttle: func() { b.Throttle(name) }}
}

// Hold returns what the handler of a call must return in place of response, or false if there is no
// room. A large response becomes a mem.BufferSlice, which the server's codec must pass on. It counts
// until gRPC frees it; after readTimeout its connection is closed.
func (r *Responses) Hold(ctx context.Context, response proto.Message) (any, bool) {
	size, conn := int64(proto.Size(response)), connOf(ctx)
	if size <= freeBytes || conn == nil {
		return response, true
	}
	if size = min(size, r.bytes); !r.room.TryAcquire(size) {
		r.throttle()
		return nil, false
	}
	release := sync.OnceFunc(func() { r.room.Release(size) })
	data, err := proto.Marshal(response)
	if err != nil {
		release()
		return response, true // gRPC reports the error
	}
	timeout := time.AfterFunc(readTimeout, func() { conn.Close() })
	// gRPC does not free the buffers of a connection that has ended.
	stop := context.AfterFunc(conn.lifetime, func() {
		timeout.Stop()
		release()
	})
	return mem.BufferSlice{mem.NewBuffer(&data, onFree{free: func() {
		stop()
		timeout.Stop()
		release()
	}})}, true
}

// onFree is the pool of one buffer.
type onFree struct {
	mem.NopBufferPool
	free func()
}

// Put implements mem.BufferPool.
func (o onFree) Put(*[]byte) { o.free() }
