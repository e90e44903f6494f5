package peers

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"

	"github.com/workpulling/workpulling/test/bench/internal/trial"
)

// PostOnly has no queue: the producing app posts each job to a worker's net/http server. It shows
// the most that any system with one request for each job can reach.
type PostOnly struct{}

// httpRequests is how many requests of one worker are under way at once, as with the sidecars.
const httpRequests = 16

// Name implements trial.System.
func (*PostOnly) Name() string { return "post-only" }

// Settings implements trial.System.
func (*PostOnly) Settings() string {
	return fmt.Sprintf("no queue and no sidecars; one POST per job to the workers' net/http servers on loopback, "+
		"without CloudEvents headers, %d at a time per worker", httpRequests)
}

// Processes implements trial.System.
func (*PostOnly) Processes(s *trial.Stage) []trial.Process {
	return append(trial.Workers(s), trial.Process{Name: "producer", Produces: true})
}

// Available implements trial.System.
func (*PostOnly) Available() error { return nil }

// Serve implements trial.System. No process of this system serves.
func (*PostOnly) Serve(context.Context, *trial.Stage, string) (func() error, error) {
	return nil, errors.ErrUnsupported
}

// Consume implements trial.System.
func (*PostOnly) Consume(_ context.Context, s *trial.Stage, worker int, handle func([]byte)) (func() error, error) {
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		handle(body)
	}))
	return app.Config.Close, s.Tell(fmt.Sprintf("app-%d", worker), app.Listener.Addr().String())
}

// Produce implements trial.System.
func (*PostOnly) Produce(ctx context.Context, s *trial.Stage) (trial.Submitter, error) {
	idle := make(appConnections, s.Workers*httpRequests)
	for i := range cap(idle) {
		address, err := s.Told(fmt.Sprintf("app-%d", i%s.Workers))
		if err != nil {
			return nil, errors.Join(err, idle.Close())
		}
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		if err != nil {
			return nil, errors.Join(err, idle.Close())
		}
		idle <- &appConnection{Conn: conn, responses: bufio.NewReader(conn)}
	}
	return idle, nil
}

// appConnections holds the connections that carry no request.
type appConnections chan *appConnection

// Pace implements trial.Submitter.
func (idle appConnections) Pace() trial.Pace { return trial.Pace{Callers: cap(idle), Batch: 1} }

// Submit implements trial.Submitter.
func (idle appConnections) Submit(_ context.Context, jobs []trial.Job) error {
	conn := <-idle
	defer func() { idle <- conn }()
	for _, job := range jobs {
		if err := conn.post(job.Payload); err != nil {
			return err
		}
	}
	return nil
}

// Close implements trial.Submitter.
func (idle appConnections) Close() (err error) {
	for len(idle) > 0 {
		err = errors.Join(err, (<-idle).Close())
	}
	return err
}

// appConnection writes its requests itself, as the worker's sidecar does. net/http's client would
// cost more than the server that the baseline measures.
type appConnection struct {
	net.Conn
	responses *bufio.Reader
	request   []byte
}

func (c *appConnection) post(body []byte) error {
	c.request = append(c.request[:0], "POST /jobs HTTP/1.1\r\nHost: app\r\nContent-Length: "...)
	c.request = strconv.AppendInt(c.request, int64(len(body)), 10)
	c.request = append(append(c.request, "\r\n\r\n"...), body...)
	if _, err := c.Write(c.request); err != nil {
		return err
	}
	response, err := http.ReadResponse(c.responses, nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return errors.New("the app answered " + response.Status)
	}
	return nil
}
