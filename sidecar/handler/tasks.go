package handler

import (
	"io"
	"net/http"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// Announce receives each valid table of tasks that the app sends. It must not block.
type Announce func(*protocol.TaskTable)

// ServeHTTP answers PUT /tasks.
func (announce Announce) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	text, err := io.ReadAll(io.LimitReader(r.Body, protocol.MaxTaskTableBytes+1))
	if err == nil {
		err = announce.parse(text)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

func (announce Announce) parse(text []byte) error {
	table, err := protocol.ParseTaskTable(text)
	if err != nil {
		return err
	}
	announce(table)
	return nil
}

// ServeTasks adds PUT /tasks to each job's URL, for an app that cannot find or dial the sidecar's
// socket. Call it before the first job.
func (h *HTTP) ServeTasks(announce Announce) { h.reports.announce = announce }

func (s *reportServer) putTasks(w http.ResponseWriter, r *http.Request) {
	if _, ok := s.find(w, r, nil); ok {
		s.announce.ServeHTTP(w, r)
	}
}

// takeTasks announces the table of a frame, if it has one. An error ends the stream.
func (st *stream) takeTasks(text string) error {
	if text == "" {
		return nil
	}
	if err := st.owner.options.Announce.parse([]byte(text)); err != nil {
		return status.Error(codes.InvalidArgument, err.Error())
	}
	return nil
}
