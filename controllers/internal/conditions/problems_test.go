package conditions

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
)

func TestALongCauseLeavesRoomForTheRemedy(t *testing.T) {
	built := FalseBecause(v1alpha1.ConditionReady, flowstate.New(v1alpha1.ReasonTemplateInvalid, strings.Repeat("ä", 5000), "correct it"))
	var list []metav1.Condition
	Set(&list, 1, built)
	if message := list[0].Message; len(message) > maxMessage || !strings.HasSuffix(message, "ä…; correct it") {
		t.Errorf("the message is %q", message)
	}
	found, _ := Find(list, Problems(built), v1alpha1.ConditionReady)
	if diff := cmp.Diff(built, found); diff != "" {
		t.Errorf("(-built +found):\n%s", diff)
	}
}
