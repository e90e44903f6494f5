package handler

import (
	"fmt"
	"strings"
	"testing"

	"github.com/workpulling/workpulling/runtime/protocol"
)

func TestAReasonKeepsTheRemedyOfAMissingRight(t *testing.T) {
	namespace, flow := strings.Repeat("n", 63), strings.Repeat("f", 40)
	refusal := fmt.Sprintf("Forbidden: The caller may not do this: system:serviceaccount:%[1]s:%[3]s may not create workpullingflows/jobs of %[2]s "+
		"in namespace %[1]s; run `workpulling connect %[2]s -n %[1]s --app-namespace %[1]s --deployment NAME`", namespace, flow, strings.Repeat("a", 253))
	noToken := strings.Repeat("x", 200) + "; set jobsMaySubmit"
	for message, want := range map[string]string{refusal: refusal, noToken: noToken, strings.Repeat("é", 300): strings.Repeat("é", 200)} {
		reason := protocol.ClipReason(protocol.WithResponse("the handler answered 500", excerpt("text/plain", []byte(message+"\n  a frame"))))
		if !strings.HasSuffix(reason, ": "+want) {
			t.Errorf("got %q, want the ending %q", reason, want)
		}
	}
}
