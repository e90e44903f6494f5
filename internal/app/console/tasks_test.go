package console

import (
	"fmt"
	"hash/crc32"
	"regexp"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/client"
)

func pageWithTasks() flowPage {
	page := flowPage{Flow: "a"}
	page.Status.Value.Live = &client.Live{
		DeclaredTasks: []string{"book", "mail"}, Tasks: &client.Tasks{Items: []client.Task{{Type: "other"}, {Type: "scan"}, {Type: "book"}}},
		LimitedTasks: []client.LimitedTask{{Type: "mail", Suspended: true}},
	}
	return page
}

func TestSuspendingATaskNeedsTheRightToSuspendTheFlow(t *testing.T) {
	id := func(task string) uint32 { return crc32.ChecksumIEEE([]byte(task)) }
	for rights, want := range map[client.Rights]string{
		{Manage: true}:  fmt.Sprintf("resume-task-%d suspend-task-%d suspend-task-%d", id("mail"), id("book"), id("scan")),
		{Suspend: true}: "",
	} {
		page := pageWithTasks()
		page.Denied = denialsOf(answer[client.Rights]{Value: rights})
		if diff := cmp.Diff(want, disabledButtons(htmlOf(t, "task-limits", page))); diff != "" {
			t.Errorf("%+v: %s", rights, diff)
		}
	}
}

func TestTheSubmitFormOffersTheKnownTasks(t *testing.T) {
	for _, c := range []struct {
		page flowPage
		want []string
	}{{pageWithTasks(), []string{"book", "mail", "scan"}}, {flowPage{Flow: "a"}, nil}} {
		form := htmlOf(t, "submit", struct {
			flowPage
			ID string
		}{flowPage: c.page})
		var got []string
		for _, option := range regexp.MustCompile(`<option value="(\w+)"></option>`).FindAllStringSubmatch(form, -1) {
			got = append(got, option[1])
		}
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	}
}
