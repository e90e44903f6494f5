package connect

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/controllers/podbuilder"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

func (p *Plan) poolPullsFromFlow() bool {
	return p.pool != nil && p.AppNamespace == p.Namespace && slices.Contains(p.pool.Spec.Flows, p.Flow)
}

// hasRightFromSpec reports whether the app is a pool that needs no Role.
func (p *Plan) hasRightFromSpec() bool { return p.poolPullsFromFlow() && p.pool.JobsMaySubmit() }

// planPool checks that a pool keeps its flows, and plans its patch. object is the pool as it was read.
func (p *Plan) planPool(ctx context.Context, r reader, object map[string]any) error {
	if err := p.checkFlowsAllowAccount(ctx, r); err != nil {
		return err
	}
	if !p.patchesApp() {
		return nil
	}
	account, _, _ := unstructured.NestedFieldNoCopy(object, "spec", "template", "spec", "serviceAccountName")
	p.patchPool(account)
	if !p.pool.JobsMaySubmit() {
		p.notef("Add the mounts to the pool's manifest too. `kubectl apply` replaces a pool's containers as a whole, which removes them.")
	}
	if p.poolPullsFromFlow() && !p.Separate {
		p.notef("Instead of all this, `jobsMaySubmit: Enabled` in the pool's spec lets it submit to each of its own flows.")
	}
	if p.pool.IsPaused() {
		p.notef("The pool's rollouts are paused, so the patch reaches its workers only after `workpulling rollout resume %s`.", p.Name)
	}
	return nil
}

func (p *Plan) checkFlowsAllowAccount(ctx context.Context, r reader) error {
	if p.account == p.pool.ServiceAccount() {
		return nil
	}
	for _, name := range p.pool.Spec.Flows {
		var flow v1alpha1.WorkPullingFlow
		if err := r.get(ctx, flows, p.AppNamespace, name, &flow); err != nil && !errors.Is(err, client.ErrNotFound) {
			return err
		}
		if !flow.AllowsWorkersOf(p.account) {
			return fmt.Errorf("the pool would move to the ServiceAccount %s, whose workers its flow %s refuses; "+
				"add that account to the flow's spec.allowedServiceAccounts, and repeat the command", p.account, name)
		}
	}
	return nil
}

// patchPool plans a JSON patch, because a custom resource has no strategic merge. It only adds what
// is missing, and tests what it relies on. A resourceVersion would not do, because the operator
// changes a busy pool's status and replicas all the time. account is the field's value, or nil.
func (p *Plan) patchPool(account any) {
	const root = "/spec/template/spec"
	pod := &p.pool.Spec.Template.Spec
	do := func(op, path string, value any) {
		text, _ := json.Marshal(value) // API types cannot fail
		p.operations = append(p.operations, fmt.Sprintf("{op: %s, path: %s, value: %s}", op, root+path, text))
	}
	appendTo := func(path string, exists bool, items []any) {
		if !exists && len(items) > 0 {
			do("test", path, nil) // the API server takes null for absent
			do("add", path, []any{})
		}
		for _, item := range items {
			do("add", path+"/-", item)
		}
	}
	if p.moves {
		do("test", "/serviceAccountName", account)
		do("add", "/serviceAccountName", p.account)
	}
	token, ca := p.poolVolumes()
	var volumes []any
	for _, c := range p.containers {
		at := slices.IndexFunc(pod.Containers, func(other corev1.Container) bool { return other.Name == c.Name })
		var mounts []any
		mount := func(volume *corev1.Volume, dir string) {
			if mountAt(pod.Containers[at], dir) == nil {
				mounts = append(mounts, corev1.VolumeMount{Name: volume.Name, MountPath: dir, ReadOnly: true})
			}
			exists := slices.ContainsFunc(pod.Volumes, func(v corev1.Volume) bool { return v.Name == volume.Name })
			if !exists && !slices.Contains(volumes, any(volume)) {
				volumes = append(volumes, volume)
			}
		}
		if c.Token {
			mount(token, runtimeconfig.TokenDir)
		}
		if c.CA {
			mount(ca, runtimeconfig.CADir)
		}
		if len(mounts) > 0 {
			do("test", fmt.Sprintf("/containers/%d/name", at), c.Name)
		}
		appendTo(fmt.Sprintf("/containers/%d/volumeMounts", at), pod.Containers[at].VolumeMounts != nil, mounts)
	}
	appendTo("/volumes", pod.Volumes != nil, volumes)
}

func (p *Plan) poolVolumes() (token, ca *corev1.Volume) {
	token, ca = &corev1.Volume{}, &corev1.Volume{}
	token.Name, ca.Name = p.Kind.volumeNames()
	token.Projected = &corev1.ProjectedVolumeSource{Sources: []corev1.VolumeProjection{{ServiceAccountToken: &corev1.ServiceAccountTokenProjection{
		Audience: runtimeconfig.TokenAudience, ExpirationSeconds: ptr.To[int64](podbuilder.SubmitterTokenSeconds), Path: path.Base(runtimeconfig.TokenFile),
	}}}}
	ca.ConfigMap = &corev1.ConfigMapVolumeSource{Name: runtimeconfig.CAConfigMapName}
	return token, ca
}

// warnOfCannotWake names the pools that the new right keeps from scaling to zero: the operator keeps
// the last worker of a pool whose account may submit to one of the pool's own flows.
func (p *Plan) warnOfCannotWake(ctx context.Context, r reader) {
	var all v1alpha1.WorkerPoolList
	if err := r.list(ctx, pools, p.Namespace, &all); err != nil {
		p.notef("Whether the right keeps other pools from scaling to zero is unknown: %v", err)
	}
	if p.pool != nil {
		moved := p.pool.DeepCopy()
		moved.Spec.Template.Spec.ServiceAccountName = p.account
		all.Items = append(slices.DeleteFunc(all.Items, func(pool v1alpha1.WorkerPool) bool { return pool.Name == p.Name }), *moved)
	}
	for i := range all.Items {
		pool := &all.Items[i]
		sleeps := pool.Spec.ScaleToZero != nil || pool.HasAutoscaling() && ptr.Deref(pool.Spec.Autoscaling.MinReplicas, 0) == 0
		if sleeps && pool.Spec.SubmitsOnlyFromJobs != v1alpha1.SwitchEnabled && pool.ServiceAccount() == p.account && slices.Contains(pool.Spec.Flows, p.Flow) {
			p.notef("Warning: pool %s will keep its last worker and report %s, because its ServiceAccount %s may then submit to its own flow %s. "+
				"To let it scale to zero, set its spec.submitsOnlyFromJobs to Enabled if only its running jobs submit, "+
				"or submit to a flow that no pool of this account pulls from.", pool.Name, v1alpha1.ReasonCannotWake, p.account, p.Flow)
		}
	}
}
