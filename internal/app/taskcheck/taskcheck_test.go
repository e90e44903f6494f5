package taskcheck

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/runtime/protocol"
)

var table = &protocol.TaskTable{Tasks: []protocol.Task{
	{Name: "bill", Parameters: &protocol.Parameters{Required: []string{"first_name", "count"}, Optional: []string{"note"}}},
	{Name: "kwargs", Parameters: &protocol.Parameters{Required: []string{"to"}, Optional: []string{"note"}, Others: true}},
	{Name: "go", Per: "account", Parameters: &protocol.Parameters{Optional: []string{"userId", "account"}, AnyCase: true}},
	{Name: "twins", Parameters: &protocol.Parameters{Optional: []string{"x1", "x_1"}}},
	{Name: "none", Parameters: &protocol.Parameters{}},
	{Name: "unknown"},
}}

// fit returns the payload to submit, or the error's text.
func fit(table *protocol.TaskTable, name, payload string) string {
	task, err := Find(table, name)
	if err != nil {
		return err.Error()
	}
	fitted, err := task.Fit([]byte(payload))
	if err != nil {
		return err.Error()
	}
	return string(fitted)
}

func TestNamesAreMatchedOrRefused(t *testing.T) {
	const takes = `; it takes "first_name", "count", "note" (optional)`
	for _, c := range []struct{ task, payload, want string }{
		{"bill", `{"First Name":"Ana","COUNT":"3"}`, `{"first_name":"Ana","count":"3"}`},
		{"bill", "\ufeff" + `{ "firstName" : {"Count": 1.0}, "\u0043ount": 3 }`, "\ufeff" + `{ "first_name" : {"Count": 1.0}, "count": 3 }`},
		{"bill", `{"first_name":"Ana"}`, `task "bill" needs "count"` + takes},
		{"bill", ``, `task "bill" needs "first_name", and needs "count"` + takes},
		{"bill", `{"first_name":1,"count":1,"\u001b":1}`, `task "bill" has no parameter for "\x1b"` + takes},
		{"bill", `{"first_name":1,"Count":1,"count":1}`, `task "bill" has no parameter for "Count"` + takes},
		{"kwargs", `{"To":1,"Note":1,"Other":1}`, `{"to":1,"note":1,"Other":1}`},
		{"kwargs", `{"to":1,"Note":1}`, `{"to":1,"note":1}`},
		{"kwargs", `{"email":1}`, `task "kwargs" needs "to"; it takes "to", "note" (optional), any other name`},
		{"go", `{"User ID":1}`, `{"userId":1}`},
		{"go", `{"Account":1}`, `{"account":1}`},
		{"twins", `{"X1":1}`, `task "twins" has no parameter for "X1"; it takes "x1" (optional), "x_1" (optional)`},
		{"none", `{"a":1}`, `task "none" has no parameter for "a"; it takes no arguments`},
		{"bil", `{}`, `no worker has the task "bil"; you may mean "bill"`},
	} {
		if diff := cmp.Diff(c.want, fit(table, c.task, c.payload)); diff != "" {
			t.Errorf("%s %s (-want +got):\n%s", c.task, c.payload, diff)
		}
	}
}

func TestWhatAWorkerMayTakeStaysAsItIs(t *testing.T) {
	withOthers := &protocol.TaskTable{Tasks: table.Tasks, Others: true}
	for _, c := range []struct {
		table         *protocol.TaskTable
		task, payload string
	}{
		{table, "bill", `{"count": 3, "first_name": "Ana"}`},
		{table, "bill", `["no object"]`},
		{table, "bill", `{"broken`},
		{table, "kwargs", `{"to":1,"note":1,"Note":1,"Other":1}`},
		{table, "go", `{"USERID":1}`},
		{table, "none", ``},
		{table, "unknown", `{"Name":1}`},
		{withOthers, "bill", `{"Count":1}`},
		{withOthers, "bil", `{}`},
		{nil, "bill", `{"Count":1}`},
	} {
		if diff := cmp.Diff(c.payload, fit(c.table, c.task, c.payload)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", c.task, diff)
		}
	}
}

func FuzzFitChangesOnlyNames(f *testing.F) {
	f.Add(`{ "First Name" : [1, {"Count": 2}], "\u0043ount": "3" }`)
	f.Add(`{"first_name":1,"count":1,"count":2}`)
	task, _ := Find(table, "bill")
	f.Fuzz(func(t *testing.T, payload string) {
		fitted, err := task.Fit([]byte(payload))
		var before, after map[string]json.RawMessage
		if err != nil || json.Unmarshal([]byte(payload), &before) != nil {
			return
		}
		if err := json.Unmarshal(fitted, &after); err != nil {
			t.Fatalf("%q is not JSON: %v", fitted, err)
		}
		for name, value := range after {
			var kept bool
			for old, oldValue := range before {
				kept = kept || fold(old) == fold(name) && string(oldValue) == string(value)
			}
			if !kept {
				t.Errorf("%q has another value of %q than %q", fitted, name, payload)
			}
		}
		if again, err := task.Fit(fitted); err != nil || !bytes.Equal(again, fitted) {
			t.Errorf("%q fits again as %q: %v", fitted, again, err)
		}
	})
}
