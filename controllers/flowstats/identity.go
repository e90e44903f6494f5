package flowstats

import (
	"context"
	"slices"
	"strings"
	"time"

	authv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/fencing"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/transport"
)

// Producer is the authenticated identity of a producer pod.
type Producer struct {
	Namespace, Flow string
	Pod, PodUID     string
}

const (
	extraPodName = "authentication.kubernetes.io/pod-name"
	extraPodUID  = "authentication.kubernetes.io/pod-uid"
)

// Judge verifies a token and returns the pod that it is bound to. Its errors are *transport.Refusal.
type Judge func(ctx context.Context, token string) (fencing.PodToken, error)

// TokenIdentity returns a Server.Identify that verifies the call's bearer token with judge, and then
// checks that the token's pod is a producer. Its errors are *transport.Refusal.
func TokenIdentity(pods client.Reader, judge Judge) func(context.Context) (Producer, error) {
	return func(ctx context.Context) (Producer, error) {
		token, err := transport.BearerOf(ctx)
		if err != nil {
			return Producer{}, err
		}
		ctx, cancel := context.WithTimeout(ctx, authTimeout)
		defer cancel()
		caller, err := judge(ctx, token)
		if err != nil {
			return Producer{}, err
		}
		var pod corev1.Pod
		err = pods.Get(ctx, client.ObjectKey{Namespace: caller.Namespace, Name: caller.Pod}, &pod)
		switch {
		case apierrors.IsNotFound(err):
			return Producer{}, refuse(transport.LabelPodUnknown, "there is no pod "+caller.Pod+" in namespace "+caller.Namespace)
		case err != nil:
			return Producer{}, refuseUnavailable("the API server did not answer about the pod of the token: " + err.Error())
		}
		return verifyProducerPod(&pod, caller)
	}
}

// ByReview returns a Judge that sends each token to the API server in a TokenReview.
func ByReview(c client.Client) Judge {
	return func(ctx context.Context, token string) (fencing.PodToken, error) {
		review := &authv1.TokenReview{Spec: authv1.TokenReviewSpec{Token: token, Audiences: []string{runtimeconfig.TokenAudience}}}
		if err := c.Create(ctx, review); err != nil {
			return fencing.PodToken{}, refuseUnavailable("the API server did not review the token: " + err.Error())
		}
		return tokenFromReview(review.Status)
	}
}

// Within wraps judge to refuse tokens of other namespaces, whose pods the operator may not read.
func Within(namespaces []string, judge Judge) Judge {
	return func(ctx context.Context, token string) (fencing.PodToken, error) {
		caller, err := judge(ctx, token)
		if err == nil && !slices.Contains(namespaces, caller.Namespace) {
			return fencing.PodToken{}, refuse(transport.LabelServiceAccount, "this operator does not watch namespace "+caller.Namespace)
		}
		return caller, err
	}
}

// authTimeout bounds the verification of one token together with the read of its pod.
const authTimeout = 10 * time.Second

func refuse(label transport.Label, reason string) error {
	return &transport.Refusal{Code: protocol.RefusedIdentity, Label: label, Reason: reason}
}

// refuseUnavailable refuses a caller whose identity could not be checked. It may try again.
func refuseUnavailable(reason string) error {
	return &transport.Refusal{Code: protocol.RefusedUnavailable, Label: transport.LabelUnavailable, Reason: reason}
}

// tokenFromReview accepts only a pod-bound ServiceAccount token for our audience. It checks the
// audience itself, because an API server that ignores audiences accepts a token for its own.
func tokenFromReview(status authv1.TokenReviewStatus) (fencing.PodToken, error) {
	switch { // only the text of the error tells a wrong audience from an invalid token
	case !status.Authenticated && !strings.Contains(status.Error, "audience"):
		return fencing.PodToken{}, refuse(transport.LabelTokenInvalid, "the token is not valid in this cluster")
	case !status.Authenticated || !slices.Contains(status.Audiences, runtimeconfig.TokenAudience):
		return fencing.PodToken{}, refuse(transport.LabelTokenAudience, "the token is not valid for audience "+runtimeconfig.TokenAudience)
	}
	account := strings.Split(status.User.Username, ":")
	if len(account) != 4 || account[0] != "system" || account[1] != "serviceaccount" {
		return fencing.PodToken{}, refuse(transport.LabelServiceAccount, "the token is not that of a ServiceAccount")
	}
	names := status.User.Extra[extraPodName]
	uids := status.User.Extra[extraPodUID]
	if len(names) != 1 || len(uids) != 1 {
		return fencing.PodToken{}, refuse(transport.LabelTokenUnbound, "the token is not bound to a pod")
	}
	return fencing.PodToken{Namespace: account[2], ServiceAccount: account[3], Pod: names[0], PodUID: uids[0]}, nil
}

// verifyProducerPod checks that pod is the one in the token, and a producer in its flow's StatefulSet.
func verifyProducerPod(pod *corev1.Pod, caller fencing.PodToken) (Producer, error) {
	flow := pod.Labels[v1alpha1.LabelFlow]
	owner := metav1.GetControllerOf(pod)
	switch {
	case string(pod.UID) != caller.PodUID:
		return Producer{}, refuse(transport.LabelPodUnknown, "pod "+pod.Name+" was replaced since the token was made")
	case pod.Spec.ServiceAccountName != "" && pod.Spec.ServiceAccountName != caller.ServiceAccount:
		return Producer{}, refuse(transport.LabelServiceAccount, "pod "+pod.Name+" does not run as ServiceAccount "+caller.ServiceAccount)
	case pod.Labels[v1alpha1.LabelRole] != v1alpha1.RoleProducer || flow == "":
		return Producer{}, refuse(transport.LabelPodForeign, "pod "+pod.Name+" is no producer")
	case owner == nil || owner.Kind != "StatefulSet" || owner.Name != runtimeconfig.ProducerName(flow):
		return Producer{}, refuse(transport.LabelPodForeign, "pod "+pod.Name+" does not belong to the StatefulSet of flow "+flow)
	}
	return Producer{Namespace: pod.Namespace, Flow: flow, Pod: pod.Name, PodUID: caller.PodUID}, nil
}
