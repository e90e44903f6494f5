package console

import (
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/client"
)

func TestBatchActionsFollowTheRoleAndTheOwner(t *testing.T) {
	disabledButton := regexp.MustCompile(`<button name="(\w+)"[^>]* disabled title="This needs`)
	for name, c := range map[string]struct {
		rights          client.Rights
		owner, disabled string
	}{
		"viewer":                     {client.Rights{}, "workpulling-submitter", "retry close cancel"},
		"submitter":                  {client.Rights{Submit: true}, "workpulling-submitter", "retry"},
		"submitter, another's batch": {client.Rights{Submit: true}, "workpulling-admin", "retry close cancel"},
		"admin":                      {client.Rights{Submit: true, Manage: true}, "shop", ""},
	} {
		page, _ := pagesWith("system:serviceaccount:shop:" + c.owner + "|may")["batches"].(batchesPage)
		page.Denied = denialsOf(answer[client.Rights]{Value: c.rights})
		var html strings.Builder
		if err := templates.ExecuteTemplate(&html, "batches", page); err != nil {
			t.Fatal(err)
		}
		var disabled []string
		for _, found := range disabledButton.FindAllStringSubmatch(html.String(), -1) {
			disabled = append(disabled, found[1])
		}
		if diff := cmp.Diff(c.disabled, strings.Join(disabled, " ")); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

func TestFlowWithoutBatchesIsNoError(t *testing.T) {
	page, _ := pagesWith("plain")["batches"].(batchesPage)
	page.Batches.Err = &client.Error{Kind: client.ErrUnsupported, Message: "no such path"}
	if _, text := structureOf(t, "batches", page); !strings.Contains(text, "This flow keeps no batches") || strings.Contains(text, "no such path") {
		t.Errorf("the page shows %q", text)
	}
}
