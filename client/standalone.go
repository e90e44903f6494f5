package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"path/filepath"

	"k8s.io/utils/clock"

	"github.com/workpulling/workpulling/internal/kube/access"
)

// localUser is the owner of a data directory.
const localUser = "local"

// ForDataDirectory returns a Client for the standalone run in a data directory. While no run is
// active there, its methods return ErrUnavailable.
func ForDataDirectory(dir string) *Client {
	socket := filepath.Join(dir, "run", "intake.sock")
	return &Client{clock: clock.RealClock{}, backend: &standalone{dir: dir, transport: &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", socket)
		},
		MaxIdleConnsPerHost: decisionsAtOnce,
	}}}
}

// standalone reaches a run through its Unix socket, which grants every right.
type standalone struct {
	dir       string
	transport *http.Transport
}

func (*standalone) logIn(context.Context) error { return nil }

func (s *standalone) send(flow string, _ access.Role, request *http.Request) (*http.Response, error) {
	response, err := s.transport.RoundTrip(request)
	dial, _ := errors.AsType[*net.OpError](err)
	switch {
	case err == nil:
		return response, nil
	case errors.Is(err, fs.ErrPermission):
		return nil, errorf(ErrForbidden, "only the owner of %s can reach its run: %v", s.dir, err)
	case dial != nil && dial.Op == "dial":
		e := errorf(ErrUnavailable, "no run is active in %s (%v); start one with workpulling run (--replicas POOL=0 runs no jobs), or correct --data", s.dir, dial.Err)
		e.noRun = true
		return nil, e
	}
	return nil, connectionLost(flow, err)
}

// call sends a request that the run answers itself, and decodes the answer unless into is nil.
func (s *standalone) call(ctx context.Context, method, path string, into any) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, "http://localhost/v1/flows"+path, http.NoBody)
	if err != nil {
		return err
	}
	request.Close = true // a kept connection may belong to an earlier run
	response, err := s.send("", access.Admin, request)
	if err != nil {
		return cmp.Or(ctx.Err(), err)
	}
	defer response.Body.Close()
	if err := problemIn(response); err != nil || into == nil {
		return err
	}
	if err := json.NewDecoder(response.Body).Decode(into); err != nil {
		return errorf(ErrUnavailable, "the answer of the run in %s cannot be read: %v", s.dir, err)
	}
	return nil
}

func (s *standalone) objects(ctx context.Context) (objects, error) {
	var all objects
	err := s.call(ctx, http.MethodGet, "", &all)
	return all, err
}

func (s *standalone) setSuspended(ctx context.Context, flow string, suspended bool) error {
	operation := "/resume"
	if suspended {
		operation = "/suspend"
	}
	return s.call(ctx, http.MethodPost, "/"+flow+operation, nil)
}

func (s *standalone) suspendDispatch(ctx context.Context, flow string, _ func(context.Context) error) error {
	return s.call(ctx, http.MethodPost, "/"+flow+"/suspend-dispatch", nil)
}

func (s *standalone) setTaskSuspended(ctx context.Context, flow, task string, suspended bool) (before []string, err error) {
	operation := "/resume-task"
	if suspended {
		operation = "/suspend-task"
	}
	err = s.call(ctx, http.MethodPost, "/"+flow+operation+"?task="+url.QueryEscape(task), &before)
	return before, err
}

func (s *standalone) user(context.Context) (string, error) { return localUser, nil }
func (s *standalone) reset(string)                         { s.close() }
func (s *standalone) close()                               { s.transport.CloseIdleConnections() }
