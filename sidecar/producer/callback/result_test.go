package callback

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/queue"
)

func TestEachOutcomeGetsTheResultOfItsOwnJob(t *testing.T) {
	testkit.Long(t)
	flow := &fixture{results: map[string]queue.StoredResult{}, resultErrs: map[string]error{
		"damaged": errors.Join(endpoint.ErrUnavailable, queue.ErrConflict),
		"outage":  endpoint.ErrUnavailable,
		"off":     endpoint.ErrResultsOff,
	}}
	for id, body := range map[string][]byte{
		"text": []byte("<é>"), "binary": {0xff}, "redriven": {1},
		"large": make([]byte, maxReadBytes), "over": make([]byte, maxInlineBytes+1),
	} {
		flow.results[id] = queue.StoredResult{
			MessageID: id, StoreSeq: 7, ContentType: "a/b", Body: body, Size: int64(len(body)),
		}
	}
	full := slices.Repeat([]byte{0xff}, maxInlineBytes)
	var pages []string
	for i := range maxReadBytes/maxInlineBytes + 1 {
		id := fmt.Sprint("full-", i)
		pages, flow.results[id] = append(pages, id), queue.StoredResult{
			MessageID: id, StoreSeq: 7, Body: full, Size: maxInlineBytes,
		}
	}
	flow.results["reused"] = queue.StoredResult{MessageID: "reused", StoreSeq: 8}
	flow.results["oversized"] = queue.StoredResult{
		MessageID: "oversized", StoreSeq: 7, Size: 9, Omitted: queue.OmittedTooLarge,
	}
	type sent struct {
		Result *result
		Failed bool
	}
	text, binary := &result{ContentType: "a/b", Size: 4, Text: "<é>"}, &result{ContentType: "a/b", Size: 1, Base64: []byte{0xff}}
	eachFull := map[string]sent{}
	for _, id := range pages {
		eachFull[id] = sent{Result: &result{Size: maxInlineBytes, Base64: full}}
	}
	for name, test := range map[string]struct {
		ids  []string
		want map[string]sent
	}{
		"more than one read holds": {pages, eachFull},
		"of each kind": {[]string{"text", "redriven", "large", "reused", "expired", "binary", "oversized"}, map[string]sent{
			"text": {Result: text}, "binary": {Result: binary}, "redriven": {}, "reused": {}, "expired": {},
			"large":     {Result: &result{ContentType: "a/b", Size: maxReadBytes, Omitted: "not-inline"}},
			"oversized": {Result: &result{Size: 9, Omitted: "too-large"}},
		}},
		"one byte too large": {[]string{"over"}, map[string]sent{
			"over": {Result: &result{ContentType: "a/b", Size: maxInlineBytes + 1, Omitted: "not-inline"}},
		}},
		"beside a damaged one": {[]string{"text", "damaged", "binary"}, map[string]sent{
			"text": {Result: text}, "damaged": {Failed: true}, "binary": {Result: binary},
		}},
		"in an outage":    {[]string{"outage", "redriven", "text"}, map[string]sent{"outage": {Failed: true}, "redriven": {}, "text": {Failed: true}}},
		"without results": {[]string{"off", "expired"}, map[string]sent{"off": {}, "expired": {}}},
	} {
		t.Run(name, func(t *testing.T) {
			var attempts []attempt
			for _, id := range test.ids {
				c := queue.Callback{MessageID: id, StoreSeq: 7, Status: queue.StatusConfirmed}
				if id == "redriven" { // its result belongs to the outcome after the redrive
					c.Status = queue.StatusDeadLettered
				}
				attempts = append(attempts, attempt{Callback: c})
			}
			got, bytesSent := map[string]sent{}, 0
			flow.bytesRead = 0
			readResults(t.Context(), flow, attempts, func(a attempt, kept *result, err error) {
				if _, again := got[a.MessageID]; again {
					t.Errorf("%s is sent twice", a.MessageID)
				}
				body, encodeErr := encode(Options{}, a.Callback, kept)
				var decoded outcome
				if invalid := errors.Join(encodeErr, json.Unmarshal(body, &decoded)); invalid != nil {
					t.Fatal(invalid)
				}
				got[a.MessageID] = sent{decoded.Result, err != nil}
				if kept != nil {
					bytesSent += len(kept.Text) + len(kept.Base64)
				}
			})
			if flow.bytesRead != bytesSent {
				t.Errorf("%d bytes of results are read to send %d", flow.bytesRead, bytesSent)
			}
			if diff := cmp.Diff(test.want, got); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

func TestCallbacksKeepUpOnASlowQueue(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		const perSecond, seconds = 30, 60 // three for each call that the queue can answer in turn
		results := map[string]queue.StoredResult{}
		for i := range perSecond * seconds {
			id := fmt.Sprint(i/perSecond, "-", i%perSecond)
			results[id] = queue.StoredResult{
				MessageID: id, StoreSeq: int64(i + 1), Body: []byte("x"), Size: 1,
			}
		}
		f := startFixture(t, &fixture{answer: accept, results: results, latency: 100 * time.Millisecond})
		for second := range seconds {
			f.finish(fmt.Sprint(second), perSecond)
			f.after(time.Second)
		}
		if _, delivered := f.after(time.Second); delivered != perSecond*seconds {
			t.Errorf("%d of %d outcomes are delivered", delivered, perSecond*seconds)
		}
	})
}
