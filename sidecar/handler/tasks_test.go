package handler_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/workpulling/workpulling/runtime/protocol"
	appv1 "github.com/workpulling/workpulling/runtime/protocol/app/v1"
	"github.com/workpulling/workpulling/sidecar/handler"
	"github.com/workpulling/workpulling/sidecar/handler/apptest"
)

const bookTable = `{"tasks":[{"name":"book","concurrency":1}]}`

func TestPutTasks(t *testing.T) {
	for name, tc := range map[string]struct {
		body, wantText, wantTable string
		wantStatus                int
	}{
		"valid":     {body: bookTable, wantStatus: http.StatusNoContent, wantTable: bookTable},
		"empty":     {wantStatus: http.StatusBadRequest, wantText: "the table of tasks"},
		"invalid":   {body: `{"tasks":[{"name":"book","per":"account"}]}`, wantStatus: http.StatusBadRequest, wantText: "per without a concurrency"},
		"too large": {body: bookTable + strings.Repeat(" ", protocol.MaxTaskTableBytes), wantStatus: http.StatusBadRequest, wantText: "64 KiB"},
	} {
		t.Run(name, func(t *testing.T) {
			var announced string
			w := httptest.NewRecorder()
			handler.Announce(func(table *protocol.TaskTable) { announced = string(table.JSON()) }).
				ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPut, "/tasks", strings.NewReader(tc.body)))
			if w.Code != tc.wantStatus || !strings.Contains(w.Body.String(), tc.wantText) || announced != tc.wantTable {
				t.Errorf("got %d %q and the table %q, want %+v", w.Code, w.Body, announced, tc)
			}
		})
	}
}

func TestJobURLTakesTasks(t *testing.T) {
	var tables []string
	announced := make(chan string, 2)
	app := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		jobURL := r.Header.Get("Workpulling-Job-Url")
		call(t, http.MethodPut, jobURL+"0/tasks", `{"tasks":[]}`, http.StatusGone)
		call(t, http.MethodPut, jobURL+"/tasks", bookTable, http.StatusNoContent)
	}))
	t.Cleanup(app.Close)
	h := handler.New(t.Context(), "/flow", target(t, app.Listener.Addr().String()), nil)
	h.ServeTasks(func(table *protocol.TaskTable) { announced <- string(table.JSON()) })
	h.Handle(t.Context(), protocol.Delivery{Job: protocol.Job{MessageID: "a"}})
	close(announced)
	for table := range announced {
		tables = append(tables, table)
	}
	if diff := cmp.Diff([]string{bookTable}, tables); diff != "" {
		t.Error(diff)
	}
}

func TestTheAppIsToldWhichOptionsAreApplied(t *testing.T) {
	headers := make(chan []string, 1)
	app := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { headers <- r.Header.Values("X-Workpulling-Applied") }))
	t.Cleanup(app.Close)
	h := handler.New(t.Context(), "/flow", target(t, app.Listener.Addr().String()), nil)
	for applied, want := range map[protocol.Applied][]string{
		0:                     nil,
		protocol.AppliedKnown: {"none"},
		protocol.Task{StartsPerSecond: 1, Attempts: 1}.Options(): {"startsPerSecond,attempts"},
	} {
		h.Handle(t.Context(), protocol.Delivery{Job: protocol.Job{MessageID: "a"}, Applied: applied})
		if diff := cmp.Diff(want, <-headers); diff != "" {
			t.Errorf("applied %b: %s", applied, diff)
		}
	}
}

func TestOnlyTheProducerMarksAJobAsLimited(t *testing.T) {
	headers := make(chan []string, 1)
	app := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { headers <- r.Header.Values("Workpulling-Limited") }))
	t.Cleanup(app.Close)
	h := handler.New(t.Context(), "/flow", target(t, app.Listener.Addr().String()), nil)
	job := protocol.Job{MessageID: "a", Headers: map[string]string{"workpulling-limited": "true"}}
	for limited, want := range map[bool][]string{false: nil, true: {"true"}} {
		h.Handle(t.Context(), protocol.Delivery{Job: job, Limited: limited})
		if diff := cmp.Diff(want, <-headers); diff != "" {
			t.Errorf("limited %v: %s", limited, diff)
		}
	}
}

func TestStreamAnnouncesTasks(t *testing.T) {
	type announcement struct {
		Table string
		Ready bool
	}
	var streams *handler.Streams
	announced := make(chan announcement, 2)
	streams, path := serve(t, handler.StreamsOptions{Announce: func(table *protocol.TaskTable) {
		announced <- announcement{string(table.JSON()), streams.Ready()}
	}})
	app := apptest.Start(t, path, func(first *appv1.AppFrame) { first.Tasks = bookTable })
	app.Send(t, &appv1.AppFrame{Tasks: `{"tasks":[]}`})
	want := []announcement{{bookTable, false}, {`{"tasks":[]}`, true}}
	if diff := cmp.Diff(want, []announcement{<-announced, <-announced}); diff != "" {
		t.Error(diff)
	}

	app.Send(t, &appv1.AppFrame{Tasks: `{"tasks":[{"name":"book","concurrency":-1}]}`})
	if err := app.End(); status.Code(err) != codes.InvalidArgument || !strings.Contains(err.Error(), `"book"`) {
		t.Errorf("an invalid table ends the stream with %v", err)
	}
}
