package console

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/terminal"
)

func FuzzUneditedFormChangesNothing(f *testing.F) {
	for _, text := range []string{"", "a\n", "a\r\nb\r\n", "a\r\nb\n", "\r\r\n", "␍\r\n", "␍\r", "␍\n", "\xff\r", "a\u202eb"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		d := draft{Payload: []byte(text), ContentType: text, Key: text}
		shown := d.Editable().Text
		if strings.ContainsAny(shown, "\r\x00") {
			t.Errorf("a text area would change %q", shown)
		}
		if diff := cmp.Diff(d.Event, d.apply(edits{Payload: shown, Type: terminal.Line(text), Key: terminal.Line(text)})); diff != "" {
			t.Error(diff)
		}
	})
}

func TestDraftKeepsTheTimesThatLieAhead(t *testing.T) {
	past := client.Submission{ID: "a", NotBefore: epoch.Add(-time.Hour), Expires: epoch}
	ahead := client.Submission{ID: "a", NotBefore: epoch.Add(time.Hour), Expires: epoch.Add(2 * time.Hour)}
	for name, c := range map[string]struct {
		attempts    int
		given, want client.Submission
		expired     bool
	}{
		"delayed":  {0, ahead, ahead, false},
		"back-off": {1, ahead, client.Submission{ID: "a", Expires: ahead.Expires}, false},
		"expired":  {0, past, client.Submission{ID: "a"}, true},
	} {
		got := draftOf(client.Job{Attempts: c.attempts}, client.Event{Submission: c.given}, epoch)
		if diff := cmp.Diff(draft{Submission: c.want, Expired: c.expired}, got); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

func TestRunningAgainMakesAnUnrelatedJob(t *testing.T) {
	event := client.Event{
		ID: "1", Key: "k", NotBefore: epoch, Expires: epoch, Source: "shop", ReplaceByID: true,
		Attributes: map[string]string{"type": "mail", "time": "t", "workpullingfile": "f", "workpullingfailed": "j", "workpullingreason": "r"},
	}
	got, err := draftToRunAgain(event)
	want := client.Event{ID: got.ID, Key: "k", Attributes: map[string]string{"type": "mail", "workpullingfailed": "j", "workpullingreason": "r"}}
	if diff := cmp.Diff(want, got.Event); diff != "" || err != nil || got.ID == event.ID {
		t.Errorf("id %s, %v: %s", got.ID, err, diff)
	}
	event.Source = "celery"
	if _, err := draftToRunAgain(event); err == nil {
		t.Error("a Celery message runs again")
	}
}

func TestAnOpenFormCannotUndoANewerCall(t *testing.T) {
	for _, c := range []struct {
		state           string
		unique, refused bool
	}{
		{"dead-lettered", true, false},
		{"stored", true, false},
		{"cancelled", true, true},
		{"dropped", true, true},
		{"cancelled", false, false},
		{"dropped", false, false},
	} {
		d := draft{Unique: c.unique, Sequence: 7}
		if cause := d.conflictWith(client.Job{State: c.state, Sequence: 7}); (cause != "") != c.refused {
			t.Errorf("%+v: %q", c, cause)
		}
	}
}

func TestEditedJSONMustParse(t *testing.T) {
	const original = `{"customer": 7`
	d := draft{Payload: []byte(original)}
	for _, c := range []struct {
		contentType, payload string
		refused              bool
	}{
		{"application/json", `{"customer": 8,}`, true},
		{"Application/LD+JSON; charset=utf-8", ``, true},
		{"application/json", "\ufeff{\"customer\": 8}\n", false},
		{"application/json", original, false},
		{"text/plain", `{"customer": 8,}`, false},
	} {
		if err := d.checkJSON(d.apply(edits{Payload: c.payload, Type: c.contentType})); (err != nil) != c.refused {
			t.Errorf("%q as %s: %v", c.payload, c.contentType, err)
		}
	}
}

func TestAKeyThatIsTheTaskFollowsIt(t *testing.T) {
	for _, c := range []struct{ key, field, want string }{{"send", "", "print"}, {"send", "acme", "acme"}, {"acme", "acme", "acme"}, {"acme", "", ""}} {
		d := draft{Key: c.key, Attributes: map[string]string{"type": "send"}}
		if shown := strings.Contains(htmlOf(t, "edit-form", editForm{Value: d}), `name="key" value=`); shown == d.KeyIsTask() {
			t.Errorf("the form shows the key %s: %t", c.key, shown)
		}
		if got := d.apply(edits{Task: "print", Key: c.field}).Key; got != c.want {
			t.Errorf("%+v: got the key %q", c, got)
		}
	}
}
