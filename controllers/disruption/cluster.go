package disruption

import (
	"context"
	"fmt"
	"sync"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// +kubebuilder:rbac:groups="",resources=nodes,verbs=list;watch

// Unwatched says what an operator lacks if it may not watch nodes.
const Unwatched = "the operator may not list and watch nodes, so workers take jobs until their node is gone; " +
	"grant both verbs in a ClusterRole and restart the operator"

// The values of Cluster.Spread.
const SpreadAuto, SpreadAlways, SpreadNever = "Auto", "Always", "Never"

// discoveryInterval separates the checks for Karpenter, which can be installed after the operator.
const discoveryInterval = time.Minute

// Cluster is what the operator knows of the cluster's nodes. A nil Cluster knows nothing.
type Cluster struct {
	// Spread says whether workers get default spread constraints.
	Spread string

	mapper  meta.RESTMapper
	watched bool

	mu        sync.Mutex
	karpenter bool
	checked   time.Time
}

// Inspect checks the operator's rights on nodes, because a refused watch would stop its controller.
func Inspect(ctx context.Context, c client.Client) (*Cluster, error) {
	cluster := &Cluster{mapper: c.RESTMapper(), watched: true}
	for _, verb := range []string{"list", "watch"} {
		review := &authorizationv1.SelfSubjectAccessReview{}
		review.Spec.ResourceAttributes = &authorizationv1.ResourceAttributes{Verb: verb, Resource: "nodes"}
		if err := c.Create(ctx, review); err != nil && !apierrors.IsForbidden(err) {
			return nil, fmt.Errorf("checking the operator's right to %s nodes: %w", verb, err)
		}
		cluster.watched = cluster.watched && review.Status.Allowed
	}
	return cluster, nil
}

// Watched reports whether the operator may cache nodes.
func (c *Cluster) Watched() bool { return c != nil && c.watched }

// HasKarpenter looks for Karpenter's CRD, which needs no rights and works before its first node.
func (c *Cluster) HasKarpenter(now time.Time) bool {
	if c == nil {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.karpenter && now.Sub(c.checked) >= discoveryInterval {
		_, err := c.mapper.RESTMapping(schema.GroupKind{Group: "karpenter.sh", Kind: "NodePool"}, "v1")
		c.karpenter, c.checked = err == nil, now
	}
	return c.karpenter
}

// SpreadsWorkers reports whether new workers get default spread constraints. Karpenter would launch
// a node for each pending worker to satisfy them.
func (c *Cluster) SpreadsWorkers(now time.Time) bool {
	return c == nil || c.Spread == SpreadAlways || c.Spread != SpreadNever && !c.HasKarpenter(now)
}
