package console

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	authorizationv1 "k8s.io/api/authorization/v1"
	"k8s.io/client-go/rest"

	"github.com/workpulling/workpulling/client"
)

// rightsWith asks an API server that allows access to the named objects, or fails if they are nil.
func rightsWith(t *testing.T, options client.Options, names []string) answer[client.Rights] {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var review authorizationv1.SelfSubjectAccessReview
		if err := json.NewDecoder(r.Body).Decode(&review); err != nil || names == nil {
			w.WriteHeader(http.StatusInternalServerError)
			return
		}
		asked := review.Spec.ResourceAttributes
		review.Status.Allowed = asked.Namespace == "shop" && slices.Contains(names, asked.Name)
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(review) // the client reports a failure
	}))
	defer server.Close()
	c, err := client.ForCluster(&rest.Config{Host: server.URL, ContentType: "application/json"}, "shop", options)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	rights, err := c.Flow("a").Rights(t.Context())
	return answer[client.Rights]{rights, err}
}

// disabledButtons returns the ids or names of the buttons that say which right they need.
func disabledButtons(html string) string {
	var names []string
	for _, found := range regexp.MustCompile(`<button (?:id|name)="([\w-]+)"[^>]* disabled title="This needs`).FindAllStringSubmatch(html, -1) {
		names = append(names, found[1])
	}
	return strings.Join(names, " ")
}

func TestActionsWithoutTheRightAreDisabled(t *testing.T) {
	for name, c := range map[string]struct {
		options  client.Options
		allowed  []string
		disabled string
		preview  bool
	}{
		"viewer":      {allowed: []string{}, disabled: "suspend suspend-dispatch retry-selected cancel-selected retry-matching cancel-matching"},
		"submitter":   {allowed: []string{"workpulling-submitter"}, disabled: "suspend suspend-dispatch retry-selected retry-matching cancel-matching"},
		"admin":       {allowed: []string{"workpulling-admin", "a"}, preview: true},
		"own account": {options: client.Options{ServiceAccount: "mine"}, allowed: []string{}, disabled: "suspend suspend-dispatch", preview: true},
		"unknown":     {preview: true},
	} {
		page, _ := pagesWith("plain")["jobs"].(jobsPage)
		page.Filter.State = "retrying"
		page.Denied = denialsOf(rightsWith(t, c.options, c.allowed))
		html := htmlOf(t, "jobs", page)
		if diff := cmp.Diff(c.disabled, disabledButtons(html)); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
		if got := strings.Contains(html, "content/payload"); got != c.preview {
			t.Errorf("%s: preview %t, want %t", name, got, c.preview)
		}
	}
}
