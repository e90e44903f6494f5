package intake_test

import (
	"context"
	"testing"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/sidecar/intake"
)

func TestAFinalStepInheritsWhatItsMembersShare(t *testing.T) {
	const acme = "Workpulling-Key:acme Workpulling-Priority:high "
	for name, c := range map[string]struct{ second, step, key, priority string }{
		"both":             {acme, "", `"key":"acme"`, `"priority":"high"`},
		"only the key":     {"Workpulling-Key:acme ", "", `"key":"acme"`, "!high"},
		"different keys":   {"Workpulling-Key:other Workpulling-Priority:high ", "", `!"key"`, `"priority":"high"`},
		"its own options":  {acme, "Workpulling-Key:own Workpulling-Priority:normal ", `"key":"own"`, "!high"},
		"a member without": {"", "", `!"key"`, "!high"},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, newJobWorld(t, nil).server.Config.Handler, []step{
				{"admin", later + "a" + asMember + acme + "x", 201, ""},
				{"admin", later + "b" + asMember + c.second + "x", 201, ""},
				{"admin", after + "step " + c.step + "x", 201, ""},
				{"admin", after + "step " + c.step + "x", 200, `"new":false`},
				{"admin", "GET " + stepPath, 200, c.key},
				{"admin", "GET " + stepPath, 200, c.priority},
				{"admin", "GET " + stepPath, 200, "!notBefore"},
			}...)
		})
	}
}

func TestAHeldStepTakesNoTurnOfAnInheritedKey(t *testing.T) {
	const acme = " Workpulling-Key:acme "
	passes := []step{{"admin", awaits + "later" + acme + "x", 201, ""}, {"admin", "GET jobs?key=acme&state=scheduled", 200, "|then|"}}
	edit := "POST jobs Content-Type:application/cloudevents+json" + acme + "Workpulling-Replace-Job:2,|then|admin|may " +
		`{"specversion":"1.0","source":"s","id":"i","type":"t","datacontenttype":"text/plain","data":"edited"}`
	for name, c := range map[string]struct {
		stepKey string
		steps   []step
	}{
		"as submitted":           {" ", passes},
		"replaced without a key": {" ", append([]step{{"admin", replacing("2,|then|admin|may", "edited"), 201, ""}}, passes...)},
		"edited with that key":   {" ", append([]step{{"admin", edit, 201, ""}}, passes...)},
		"unlike one with its own key": {acme, []step{
			{"admin", "POST jobs Idempotency-Key:later" + acme + "x", 201, ""},
			{"admin", "GET jobs/later", 200, `"phase":"blocked"`},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, func(p *endpoint.ProducerOptions, o *intake.Options) {
				p.Config.StrictKeys = true
				o.Authorizer = users
			})
			w.work(func(context.Context, protocol.Delivery) endpoint.Result {
				return endpoint.Result{Outcome: protocol.Confirmed}
			})
			h := w.server.Config.Handler
			play(t, h, []step{
				{"admin", later + "a" + asMember + acme + "x", 201, ""},
				{"admin", after + "step" + c.stepKey + "x", 201, ""},
				{"admin", "DELETE jobs/a", 200, ""},
			}...)
			play(t, h, c.steps...)
			play(t, h, []step{
				{"admin", "POST " + stepPath + "/run", 204, ""},
				{"admin", "GET " + stepPath + "?wait=confirmed", 200, `"state":"confirmed"`},
				{"admin", "GET jobs/later?wait=confirmed", 200, `"state":"confirmed"`},
			}...)
		})
	}
}
