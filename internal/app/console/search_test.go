package console

import (
	"context"
	"encoding/json"
	"net/url"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/client"
)

func TestASearchAddsUpItsStepsAndPausesAfterEachPage(t *testing.T) {
	var step searchStep
	for _, c := range []struct {
		matches int
		paused  bool
	}{{0, false}, {20, false}, {30, true}, {0, false}, {50, true}} {
		step.add("a", client.SearchPage{Items: make([]client.Job, c.matches), Next: 7, Searched: 1000, Unsearched: client.Unsearched{Binary: 1}})
		if step.Paused != c.paused {
			t.Errorf("after %d matches: paused %t", step.Progress.Matches, step.Paused)
		}
		next, _ := url.Parse(step.NextStep)
		step = searchStep{}
		if err := json.Unmarshal([]byte(next.Query().Get("progress")), &step.Progress); err != nil {
			t.Fatal(err)
		}
	}
	step.add("a", client.SearchPage{})
	_, text := structureOf(t, "search-step", step)
	for _, want := range []string{"100 matches in 5,000 jobs. The search is complete.", "Could not search 5 jobs"} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in %q", want, text)
		}
	}
}

func TestARefusedSearchHasARemedyAndNoCount(t *testing.T) {
	var step searchStep
	step.Jobs.Err = &client.Error{Kind: client.ErrForbidden, Message: "ask for the role"}
	if _, text := structureOf(t, "search-step", step); !strings.Contains(text, "ask for the role") || strings.Contains(text, "0") {
		t.Errorf("the step shows %q", text)
	}
}

func TestTheArgumentsOfARowAreReadOnce(t *testing.T) {
	var (
		list  listing[client.Job]
		asked [][]int64
	)
	refresh := func(err error, jobs ...client.Job) {
		list = list.followedBy(t.Context(), client.Page[client.Job]{Items: jobs}, jobKey, func(_ context.Context, sequences []int64) (map[int64]string, error) {
			asked = append(asked, sequences)
			return map[int64]string{1: "one"}, err
		})
	}
	text, binary := client.Job{Sequence: 1, ID: "a"}, client.Job{Sequence: 2, ID: "b"}
	refresh(client.ErrUnavailable, text)
	if len(list.Items) != 1 || list.ArgumentsOf(1, "a") != "" {
		t.Errorf("after an error, the list is %+v", list)
	}
	refresh(nil, text)
	refresh(nil, text, binary)
	refresh(nil, text, binary)
	if got := list.ArgumentsOf(1, "a"); got != "one" {
		t.Errorf("got the arguments %q", got)
	}
	refresh(nil, client.Job{Sequence: 1, ID: "after a restart"})
	if diff := cmp.Diff([][]int64{{1}, {1}, {2}, {1}}, asked); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
