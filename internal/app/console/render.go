package console

import (
	"bytes"
	"context"
	"embed"
	"errors"
	"fmt"
	"hash/crc32"
	"html/template"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/jobtext"
	"github.com/workpulling/workpulling/internal/app/taskcheck"
	"github.com/workpulling/workpulling/internal/app/terminal"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/waits"
)

//go:embed templates
var templateFiles embed.FS

var templates = template.Must(template.New("").Funcs(template.FuncMap{
	// Controls are spelled out as in the CLI, so that none can reorder or hide the text around it.
	"text": terminal.Line, "lines": terminal.Text, "number": formatNumber, "rate": formatRate, "bytes": formatBytes,
	"seconds": formatSeconds, "plural": plural, "link": link, "problem": problemOf, "slots": slotsOf, "prose": proseOf,
	"readable": jobjson.Readable, "state": jobjson.Word, "jobName": jobName, "retrying": jobtext.Retrying,
	"failure": jobtext.Failure, "group": jobtext.Group, "warning": jobtext.Warning, "waitsFor": jobtext.WaitsFor,
	"logGap": jobtext.LogGap, "missingLogs": jobtext.MissingLogs, "toEmpty": jobtext.SecondsToEmpty, "spans": spansOf, "taskLimits": taskLimitsOf,
	"isFinalStep": waits.IsFinalStep, "waitsForBatch": jobtext.WaitsForBatch, "stepReleased": func() string { return jobtext.StepReleased },
	"parameters": taskcheck.Describe,
	"depth":      func(n *int64) string { return formatNumber(*n) },
	// checksum gives an element an id, by which it keeps the focus when its list changes.
	"checksum": func(s string) uint32 { return crc32.ChecksumIEEE([]byte(s)) },
}).ParseFS(templateFiles, "templates/*.html"))

// view returns the name of a template and its data. The request's context ends after pageTimeout.
type view func(*http.Request) (name string, data any)

func (v view) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), pageTimeout)
	defer cancel()
	name, data := v(r.WithContext(ctx))
	render(w, name, data)
}

func render(w http.ResponseWriter, name string, data any) {
	var page bytes.Buffer
	if err := templates.ExecuteTemplate(&page, name, data); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	_, _ = page.WriteTo(w) // the tab may be closed
}

// link returns the path of a flow's page with a query of names and values, without the empty values.
// Ids and keys go in the query, because a browser resolves ".." in a path even if it is escaped.
func link(flow, page string, pairs ...string) string {
	query := url.Values{}
	for pair := range slices.Chunk(pairs, 2) {
		query.Set(pair[0], pair[1])
		if pair[1] == "" {
			query.Del(pair[0])
		}
	}
	return (&url.URL{Path: strings.TrimSuffix("/flows/"+flow+"/"+page, "/"), RawQuery: query.Encode()}).String()
}

// problem is an error as a page shows it.
type problem struct{ Class, Title, Message string }

func problemOf(err error) problem {
	p := problem{Class: "error", Title: "This did not work", Message: err.Error()}
	switch {
	case errors.Is(err, errLoading):
		p = problem{Class: "loading", Title: "Loading…"}
	case errors.Is(err, client.ErrForbidden):
		p.Class, p.Title = "forbidden", "You are not allowed to see this"
	case errors.Is(err, client.ErrUnavailable):
		p.Class, p.Title = "unavailable", "No connection to the flow"
	case errors.Is(err, context.DeadlineExceeded):
		p = problem{"unavailable", "No connection to the flow", fmt.Sprintf("No answer came in time (%v).", err)}
	case errors.Is(err, client.ErrNotFound):
		p.Class, p.Title = "absent", "Not found"
	case errors.Is(err, client.ErrConflict), errors.Is(err, client.ErrUnsupported):
		p.Class, p.Title = "absent", "Not available"
	}
	return p
}
