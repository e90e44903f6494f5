package workpulling

import (
	"encoding/json"
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

type audited struct {
	By    string `json:"by,omitempty"`
	Count string `json:"count"`
}

type cellInput struct {
	audited
	Count  int           `json:"count,omitempty"`
	Size   uint          `json:"size"`
	Price  float64       `json:"price,omitempty"`
	Paid   *bool         `json:"paid,omitempty"`
	At     time.Time     `json:"at,omitzero"`
	Quoted int           `json:"quoted,omitempty,string"`
	Wait   time.Duration `json:",omitempty"`
	Hidden int           `json:"-"`
}

func TestOnlyAStructAnnouncesParameters(t *testing.T) {
	names := []string{"count", "size", "price", "paid", "at", "quoted", "Wait", "by"}
	for input, want := range map[reflect.Type]*protocol.Parameters{
		reflect.TypeFor[*cellInput]():          {Optional: names, AnyCase: true},
		reflect.TypeFor[struct{}]():            {AnyCase: true},
		reflect.TypeFor[map[string]int]():      nil,
		reflect.TypeFor[json.RawMessage]():     nil,
		reflect.TypeFor[any]():                 nil,
		reflect.TypeFor[struct{ time.Time }](): nil,
	} {
		equal(t, parametersOf(input), want)
	}
}

func TestCellsAreConverted(t *testing.T) {
	const misfit = `the input of task "echo" does not fit workpulling.cellInput`
	for payload, want := range map[string]string{
		`{"Count":"3.0","size":"7","price":"1.5E+3","paid":"FALSE"}`: `{"count":3,"size":7,"price":1500,"paid":false}`,
		`{"count":"","paid":"","at":"","by":"7","quoted":"5"}`:       `{"by":"7","size":0,"quoted":"5"}`,
		`{"count":"9007199254740993"}`:                               `{"count":9007199254740993,"size":0}`,
		`{"at":"2026-10-25 02:30:00.5+02"}`:                          `{"size":0,"at":"2026-10-25T02:30:00.5+02:00"}`,
		`{"at":"20261025"}`:                                          `{"size":0,"at":"2026-10-25T00:00:00Z"}`,
		`{"at":"46320"}`:                                             misfit + "; write at as an ISO date, such as 2026-10-25 or 2026-10-25 14:30:00+02:00",
		`{"size":""}`:                                                misfit + "; write size as a whole number, such as 3",
		`{"count":"1.000"}`:                                          misfit + "; write count as a whole number, such as 3",
		`{"price":"1,5"}`:                                            misfit + "; write price as a number, such as 1.5",
		`{"paid":"1"}`:                                               misfit + "; write paid as true or false",
		`{"Wait":"30"}`:                                              misfit,
	} {
		t.Run(payload, func(t *testing.T) {
			run := runTask(t, NewTask("echo", echo[cellInput]), "echo", payload)
			if run.Outcome == "confirmed" {
				equal(t, string(run.Output.Body), want)
				return
			}
			equal(t, run.Outcome, "rejected")
			contains(t, run.Reason, want)
		})
	}
}

func FuzzConvertedCellsAreJSON(f *testing.F) {
	f.Add("3.0")
	f.Add("2026-10-25 02:30:00+02")
	f.Fuzz(func(t *testing.T, text string) {
		for _, name := range []string{"count", "price", "paid", "at"} {
			payload, _ := json.Marshal(map[string]string{name: text})
			if converted, _ := convertCells(reflect.TypeFor[cellInput](), payload); !json.Valid(converted) {
				t.Errorf("%s becomes %q", payload, converted)
			}
		}
	})
}

func TestParametersGiveWayToManyTasks(t *testing.T) {
	var many []AnyTask
	for i := range 1000 {
		many = append(many, NewTask(fmt.Sprint("task", i), echo[cellInput]))
	}
	tasks, _ := watchTasks(Tasks(many...))
	equal(t, len(tasks.table.Tasks), 1000)
	equal(t, tasks.table.Tasks[0], protocol.Task{Name: "task0"})
}
