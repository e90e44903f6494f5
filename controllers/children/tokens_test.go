package children

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestTokenRevoked(t *testing.T) {
	now := time.Now()
	aged := func(age time.Duration) metav1.ObjectMeta {
		return metav1.ObjectMeta{CreationTimestamp: metav1.NewTime(now.Add(-age))}
	}
	for name, c := range map[string]struct {
		pod, account time.Duration
		want         bool
	}{
		"an older account":             {time.Second, time.Minute, false},
		"created together":             {time.Minute, time.Minute, false},
		"recreated":                    {time.Hour, time.Minute, true},
		"renewed by the kubelet since": {2 * time.Hour, time.Hour, false},
	} {
		if got := TokenRevoked(&corev1.Pod{ObjectMeta: aged(c.pod)}, &corev1.ServiceAccount{ObjectMeta: aged(c.account)}, now); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
