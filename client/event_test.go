package client

import (
	"crypto/sha256"
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestSplitIDFindsOnlyWhatMakesTheSameID(t *testing.T) {
	hashed := fmt.Sprintf("|sha256|%x", sha256.Sum256([]byte("shop|long")))
	for name, c := range map[string]struct {
		jobID            string
		attributes, want [2]string
	}{
		"event":                 {"shop|a|b", [2]string{"shop", "a|b"}, [2]string{"shop", "a|b"}},
		"separator in source":   {"/s?a%7Cb|1", [2]string{"/s?a|b", "1"}, [2]string{"/s?a|b", "1"}},
		"hashed":                {hashed, [2]string{"shop", "long"}, [2]string{"shop", "long"}},
		"attributes of another": {"shop|1", [2]string{"shop", "2"}, [2]string{"shop", "1"}},
		"idempotency key":       {jobID: "|ana|1"},
		"hashed key":            {jobID: hashed},
		"failure job":           {jobID: "||failure|7", attributes: [2]string{"shop", "1"}},
		"id of a Go producer":   {jobID: "order-1", attributes: [2]string{"shop", "1"}},
		"source that changes":   {jobID: "a b|1"},
	} {
		source, id := splitID(c.jobID, c.attributes[0], c.attributes[1])
		if diff := cmp.Diff(c.want, [2]string{source, id}); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}
