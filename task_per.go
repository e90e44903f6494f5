package workpulling

import (
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"fmt"
	"reflect"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// checkPer rejects a job that holds another lock than one with an equal input would.
func (t Task[In, Out]) checkPer(payload []byte, in In) error {
	per := t.declared.Per
	if per == "" {
		return nil
	}
	written, err := encodeInput(in)
	sameLock := err == nil && protocol.PerValue(written, per) == protocol.PerValue(payload, per)
	if sameLock || !readsEqualWithMemberOf(written, payload, per, in) {
		return nil
	}
	return Reject(fmt.Errorf("task %q cannot lock this value of %q, because decoding changes it; "+
		"submit it as the task's Submit writes it", t.name, per))
}

// readsEqualWithMemberOf reports whether the payload still decodes to in if its member is that of written.
// A type that cannot read its own JSON may have only the one form that the job has.
func readsEqualWithMemberOf[In any](written, payload []byte, member string, in In) bool {
	var ofWritten, members map[string]jsontext.Value
	if json.Unmarshal(written, &ofWritten) != nil {
		return false
	}
	if json.Unmarshal(payload, &members) != nil || members == nil {
		members = map[string]jsontext.Value{}
	}
	delete(members, member)
	if value, ok := ofWritten[member]; ok {
		members[member] = value
	}
	var again In
	other, err := json.Marshal(members)
	return err == nil && jsonv2.Unmarshal(other, &again, json.DefaultOptionsV1()) == nil && reflect.DeepEqual(in, again)
}
