package workpulling

import (
	"fmt"
	"sync/atomic"

	"github.com/go-logr/logr"
)

// nameCheck compares Flow.Name with the name that the producer has. A difference does not stop the
// jobs, because programs use the name as an alias, such as for two producers with the default name.
type nameCheck struct {
	named    string
	log      logr.Logger
	mismatch atomic.Pointer[string] // nil while the names agree
}

func (c *nameCheck) reached(flow string) {
	if c.named == "" || flow == "" || flow == c.named {
		c.mismatch.Store(nil)
		return
	}
	err := fmt.Errorf("the producer given for flow %q serves flow %q", c.named, flow)
	if c.mismatch.Swap(new(err.Error())) == nil {
		c.log.Error(err, "Connected to another flow; correct the Flow's Name, Address or Producer")
	}
}
