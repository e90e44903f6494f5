package handler

import (
	"encoding/base64"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/workpulling/workpulling/runtime/endpoint"
)

const (
	// headerMaxLogBytes is sent if the flow keeps logs.
	headerMaxLogBytes = "Workpulling-Max-Log-Bytes"
	// headerLog carries the end of the log in an answer: an offset, a space and base64.
	headerLog = "Workpulling-Log"
)

func (s *reportServer) postLog(w http.ResponseWriter, r *http.Request) {
	request, ok := s.find(w, r, nil)
	if !ok {
		return
	}
	log := endpoint.AttemptOf(request.ctx).Log()
	var to io.Writer = log
	if query := r.URL.Query(); query.Has("offset") {
		offset, err := strconv.ParseInt(query.Get("offset"), 10, 64)
		if err != nil || offset < 0 {
			http.Error(w, "offset must be the number of bytes that the log has before this text", http.StatusBadRequest)
			return
		}
		to = io.NewOffsetWriter(log, offset)
	}
	if _, err := io.Copy(to, r.Body); err != nil {
		http.Error(w, "the log broke off", http.StatusBadRequest)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

// takeLog appends an answer's headerLog. It ignores a malformed one, because a log never fails a job.
func (c *connection) takeLog(answer *http.Response) {
	position, encoded, found := strings.Cut(field(answer, headerLog), " ")
	if !found {
		return
	}
	c.success = c.success[:0] // an equal answer must be parsed too, for the next job's log
	offset, badOffset := strconv.ParseInt(position, 10, 64)
	text, badText := base64.StdEncoding.DecodeString(encoded)
	if badOffset == nil && badText == nil {
		_, _ = c.log.WriteAt(text, offset) // it never fails
	}
}
