package children

import (
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/kube/decoding"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
)

// Unreadable returns why no pod may be built from the spec of owner, or the zero Problem.
func Unreadable(owner client.Object) flowstate.Problem {
	if err := decoding.SpecError(owner); err != nil {
		return flowstate.New(v1alpha1.ReasonSpecUnreadable, err.Error(), "correct that field")
	}
	return flowstate.Problem{}
}
