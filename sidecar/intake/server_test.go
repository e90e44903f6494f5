package intake

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"sync"
	"testing"

	"github.com/workpulling/workpulling/internal/testkit"
)

// pipeListener accepts the connections that are sent to it. Unlike bufconn, net.Pipe reports a
// timeout as a socket does, with os.ErrDeadlineExceeded.
type pipeListener chan net.Conn

func (l pipeListener) Accept() (net.Conn, error) {
	if conn, ok := <-l; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (l pipeListener) Close() error   { close(l); return nil }
func (l pipeListener) Addr() net.Addr { return &net.UnixAddr{} }

// Clients give up a job after 400, but retry after 408 and after a closed connection.
func TestARequestThatStallsIsNotCalledInvalid(t *testing.T) {
	const head, body = "POST / HTTP/1.1\r\nHost: intake\r\nContent-Length: 14\r\n\r\n", `{"reason":"x"}`
	intake := New(Options{MaxPayload: func() int { return 1024 }})
	for name, read := range map[string]func(http.ResponseWriter, *http.Request) error{
		"a job": func(w http.ResponseWriter, r *http.Request) error {
			_, release, err := intake.read(w, r, typeEvent)
			if err == nil {
				release()
			}
			return err
		},
		"a first line": func(_ http.ResponseWriter, r *http.Request) error { _, err := intake.peekLine(r); return err },
		"a reason":     func(w http.ResponseWriter, r *http.Request) error { _, err := reasonOf(w, r); return err },
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Synctest(t, func(t *testing.T) {
				listener := make(pipeListener)
				server := newServer(listener, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					if err := read(w, r); err != nil {
						problemOf(err).write(w)
					}
				}))
				var running sync.WaitGroup
				running.Go(func() { _ = server.Run(t.Context()) })
				t.Cleanup(running.Wait)
				// lastStatus sends texts in turn on one connection. 0 means that the last got no answer.
				lastStatus := func(texts ...string) (status int) {
					client, served := net.Pipe()
					defer client.Close()
					listener <- served
					responses := bufio.NewReader(client)
					for _, text := range texts {
						_, _ = io.WriteString(client, text) // a failure shows in the response
						response, err := http.ReadResponse(responses, nil)
						if err != nil {
							return 0
						}
						_, _ = io.Copy(io.Discard, response.Body)
						_ = response.Body.Close()
						status = response.StatusCode
					}
					return status
				}
				const request = head + body
				for sent := 1; sent <= len(request); sent++ {
					want := 0
					if sent == len(request) {
						want = http.StatusOK
					} else if sent >= len(head) {
						want = http.StatusRequestTimeout
					}
					if first, second := lastStatus(request[:sent]), lastStatus(request, request[:sent]); first != want || second != want {
						t.Errorf("%q got %d on a new connection and %d on a used one, want %d", request[:sent], first, second, want)
					}
				}
				if got := lastStatus(request, "POST / HTTP/1.1\r\nno header\r\n\r\n"); got != http.StatusBadRequest {
					t.Errorf("a malformed request got %d, want 400", got)
				}
			})
		})
	}
}
