package endpoint

import (
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr/funcr"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
)

func TestFailureLogIsBoundedAndOmitsResponses(t *testing.T) {
	var lines []string
	log := newFailureLog(funcr.New(func(_, args string) { lines = append(lines, args) }, funcr.Options{}), nil)
	failure := delivery.Failure{Attempt: 2, Worker: "w-0", Reason: protocol.WithResponse("answered 500", "private")}
	for range 1000 {
		log.add(time.Unix(0, 0), failure)
	}
	log.add(time.Unix(1, 0), failure)
	want := `"attempt"=2 "worker"="w-0" "reason"="answered 500" "deadLettered"=false "suppressed"=990`
	if len(lines) != 11 || !strings.HasSuffix(lines[10], want) {
		t.Errorf("got %q, want 11 lines that end with %s", lines, want)
	}
}
