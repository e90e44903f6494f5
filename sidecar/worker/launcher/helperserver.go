package launcher

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	appv1 "github.com/workpulling/workpulling/runtime/protocol/app/v1"
)

// helperServer answers the requests of Helper, one for each connection.
type helperServer struct {
	dir      string
	listener net.Listener

	mu       sync.Mutex
	attempts map[string]*attempt // by token
}

// helperVariables let a command find the helper, and the helper its attempt.
type helperVariables struct{ dir, socket, token string }

// serveHelpers puts a socket, and a directory with a link to this program, beside the sidecar's
// socket: the image may have no other writable directory.
func serveHelpers(sidecarSocket string) (*helperServer, error) {
	// The name is short because the length of a socket's path is limited.
	socket := filepath.Join(filepath.Dir(sidecarSocket), "j")
	dir := filepath.Join(filepath.Dir(sidecarSocket), "bin")
	if err := linkHelper(dir); err != nil {
		return nil, fmt.Errorf("installing %s: %w", HelperName, err)
	}
	_ = os.Remove(socket) // of an earlier process; Listen reports a failure
	listener, err := net.Listen("unix", socket)
	if err == nil {
		// A command may change its user. The token identifies it.
		err = os.Chmod(socket, 0o666)
	}
	if err != nil {
		return nil, fmt.Errorf("listening for %s: %w", HelperName, err)
	}
	s := &helperServer{dir: dir, listener: listener, attempts: map[string]*attempt{}}
	go s.accept()
	return s, nil
}

func linkHelper(dir string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	link := filepath.Join(dir, HelperName)
	_ = os.Remove(link) // of an earlier process; Symlink reports a failure
	return os.Symlink(self, link)
}

func (s *helperServer) close() { s.listener.Close() }

// admit lets helpers act for an attempt until revoke is called.
func (s *helperServer) admit(a *attempt) (variables helperVariables, revoke func()) {
	token := rand.Text()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.attempts[token] = a
	return helperVariables{dir: s.dir, socket: s.listener.Addr().String(), token: token}, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.attempts, token)
	}
}

func (s *helperServer) accept() {
	for {
		switch conn, err := s.listener.Accept(); {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil: // out of file descriptors
			<-time.After(reconnectAfter)
		default:
			go s.serve(conn)
		}
	}
}

func (s *helperServer) serve(conn net.Conn) {
	defer conn.Close()
	var request helperRequest
	var response helperResponse
	err := json.NewDecoder(io.LimitReader(conn, 2*protocol.MaxCheckpointBytes)).Decode(&request)
	if err == nil {
		response.Output, err = s.apply(request)
	}
	if err != nil {
		response.Error, response.NotDraining = err.Error(), errors.Is(err, errNotDraining)
	}
	_ = json.NewEncoder(conn).Encode(response) // fails if the helper was killed
}

func (s *helperServer) apply(request helperRequest) (output []byte, err error) {
	s.mu.Lock()
	a := s.attempts[request.Token]
	s.mu.Unlock()
	if a == nil {
		return nil, errJobEnded
	}
	switch request.Verb {
	case verbProgress:
		a.report(&appv1.Report{Progress: &appv1.Progress{Percent: request.Percent, ResetPercent: request.Percent == 0, Message: request.Message}})
	case verbExtend:
		a.report(&appv1.Report{ExtendTimeoutMilliseconds: request.Duration.Milliseconds()})
	case verbRetry:
		a.retryAfter.Store(&request.Duration)
	case verbReplace:
		a.replaceWorker.Store(true)
	case verbSave:
		return nil, a.saveCheckpoint(request.Checkpoint, request.NoWait)
	case verbDraining:
		return a.drain.secondsLeft()
	case verbLoad:
		return a.loadCheckpoint(), nil
	default:
		return nil, fmt.Errorf("unknown request %q", request.Verb)
	}
	return nil, nil
}
