package intake

import (
	"hash/crc32"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/workpulling/workpulling/internal/process/heap"
)

const (
	// waitsPercent of the connections may wait for a job, so that the rest serve other requests.
	waitsPercent = 75
	// waitPause is the Retry-After of a wait that has no room.
	waitPause = 2 * time.Second
	// Waits up to shortWait have more room. Their caller has no time for a pause, and an SDK would
	// report the refusal instead of an unfinished job.
	shortWait         = waitPause + time.Second
	shortWaitsPercent = 85
)

// admitWait reserves a connection and memory for a request's wait, if it asks for one. It comes
// before the relay, because a wait occupies a standby too.
func (i *Intake) admitWait(r *http.Request) (release func(), ok bool) {
	var wait time.Duration
	if r.URL.RawQuery != "" {
		wait, _ = resultWaitOf(r.URL.Query()) // the route reports a malformed wait
	}
	if wait == 0 {
		return func() {}, true
	}
	percent, bytes := waitsPercent, int64(requestBytes)
	if wait <= shortWait {
		percent = shortWaitsPercent
	}
	if mediaType(r.Header) == typeLines {
		bytes += streamBytes
	}
	releaseConnection, ok := heap.AdmitWait(r.Context(), percent)
	if !ok {
		return nil, false
	}
	releaseMemory, ok := i.options.ReserveWait(bytes)
	if !ok {
		releaseConnection()
		return nil, false
	}
	return func() {
		releaseMemory()
		releaseConnection()
	}, true
}

// withoutWait returns a request that is answered as if its time had run out.
func withoutWait(w http.ResponseWriter, r *http.Request) *http.Request {
	r = r.Clone(r.Context())
	query := r.URL.Query()
	if r.Method == http.MethodPost { // without wait, its 201 would pass for a confirmation
		query.Set("timeout", "1ns")
		w.Header().Set("Retry-After", strconv.Itoa(int(waitPause.Seconds())))
		freeConnection(w, r)
	} else {
		query.Del("wait")
		query.Del("timeout")
	}
	r.URL.RawQuery = query.Encode()
	return r
}

// freeConnection closes a request's connection after the answer, unless other requests share it.
func freeConnection(w http.ResponseWriter, r *http.Request) {
	if r.ProtoMajor == 1 {
		w.Header().Set("Connection", "close")
	}
}

// pollPacer turns the waits that have no room into polling. Neither answer alone would do for
// released clients: they repeat at once after "not finished", and the SDKs give up after two minutes
// of 429. So the two alternate. It counts the answers by the hash of their path.
type pollPacer [4096]atomic.Uint32

// pause answers every other look-up of a job with 429, and reports whether it has responded.
func (p *pollPacer) pause(w http.ResponseWriter, r *http.Request) bool {
	if r.Method == http.MethodPost {
		return false
	}
	answers := p[crc32.ChecksumIEEE([]byte(r.URL.Path))%uint32(len(p))].Add(1)
	if answers%2 == 1 {
		return false
	}
	freeConnection(w, r)
	kindTooManyWaits.problem().after(waitPause).write(w)
	return true
}
