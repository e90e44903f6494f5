package intake_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/sidecar/intake"
)

func TestSearch(t *testing.T) { search(t, func(h http.Handler) http.Handler { return h }) }

func search(t *testing.T, watch func(http.Handler) http.Handler) {
	t.Helper()
	w := newJobWorld(t, nil)
	handler := watch(w.server.Config.Handler)
	play(t, handler,
		step{"shop", later + `old {"to":"Zo\u00eb"}`, 201, ""},
		step{"shop", later + "other bob", 201, ""},
		step{"shop", later + "cancelled zoë", 201, ""},
		step{"shop", "DELETE jobs/cancelled", 200, ""},
		step{"shop", awaits + "done zoë", 201, ""},
		step{"shop", later + "binary \xff", 201, ""},
		step{"shop", later + "new Workpulling-Key:acme ZOË", 201, ""},

		step{"admin", "GET search?contains=zo%C3%AB&limit=1", 200, `"arguments":"ZOË"}],"next":6,"searched":1,`},
		step{"admin", "GET search?contains=zo%C3%AB&before=6", 200, `"arguments":"{\"to\":\"Zoë\"}"}],"searched":2,`},
		step{"admin", "GET search?contains=x", 200, `"unsearched":{"notKept":1,"cancelled":1,"binary":1}`},
		step{"admin", "GET search?contains=zo&key=acme", 200, `!"old"`},
		step{"admin", "GET search?contains=zo&state=scheduled", 200, `"old"`},
		step{"admin", "GET search?contains=zo&state=running", 200, `"items":[]`},
		step{"admin", "GET search?contains=zo&state=held", 200, `"items":[]`},
		step{"admin", "GET search?contains=zo&state=succeeded", 200, `"unsearched":{"notKept":1}`},
		step{"admin", "GET search?contains=zo&batch=other", 200, `"items":[]`},
		step{"admin", "GET search", 400, "the text to search for"},
		step{"admin", "GET search?contains=x&state=x", 400, "is none of"},
		step{"admin", "GET arguments?sequence=2&sequence=3&sequence=5&sequence=6&sequence=9999", 200,
			`{"items":[{"sequence":6,"text":"ZOË"},{"sequence":2,"text":"bob"}]}`},
		step{"admin", "GET arguments", 400, "sequence"},

		// Neither owning the jobs nor listing them gives their payloads.
		step{"shop", "GET search?contains=zo", 403, "read-payload"},
		step{"shop", "GET arguments?sequence=2", 200, `{"items":[]}`},
		step{"payloads", "GET search?contains=zo", 403, "browse"},
		step{"admin", "GET jobs", 200, "!bob"},
	)
	w.queue.inject(faults{damaged: true})
	play(t, handler, step{"admin", "GET search?contains=zo", 200, `"damaged":4`})
}

// The payloads take several reads, and the limit ends a step within one.
func TestSearchFindsEachJobOnce(t *testing.T) {
	w := newJobWorld(t, func(o *intake.Options) { o.MaxPayload = nil })
	var want, got []int64
	for n := range int64(12) {
		play(t, w.server.Config.Handler, step{"shop", fmt.Sprint(later, n, " ", strings.Repeat("x", 200<<10), "ana"), 201, ""})
		want = append(want, 12-n)
	}
	for before := int64(0); ; {
		var page jobjson.SearchPage
		w.send("GET", fmt.Sprint("/v1/flows/orders/search?contains=ana&limit=7&before=", before), "", "Authorization", "Bearer admin").json(t, &page)
		for _, job := range page.Items {
			got = append(got, job.Sequence)
		}
		if before = page.Next; before == 0 {
			break
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("sequences (-want +got):\n%s", diff)
	}
	var page jobjson.Page[jobjson.Arguments]
	w.send("GET", "/v1/flows/orders/arguments?sequence=1&sequence=2&sequence=3&sequence=4&sequence=5&sequence=6&sequence=7&sequence=12", "",
		"Authorization", "Bearer admin").json(t, &page)
	if len(page.Items) != 8 {
		t.Errorf("got the arguments of %d of 8 jobs", len(page.Items))
	}
}
