package drain_test

import (
	"testing"

	"go.uber.org/goleak"
)

// Whatever a test starts has ended with it. Only net/http keeps a connection for half a second after a body that breaks off.
func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("net/http.(*conn).closeWriteAndWait"))
}
