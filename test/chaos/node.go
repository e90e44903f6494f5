package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/test/harness"
	"github.com/workpulling/workpulling/test/prober"
)

// outOfService is the taint with which an administrator tells Kubernetes that a node is off.
const outOfService = corev1.TaintNodeOutOfService + "=nodeshutdown:NoExecute"

// pickNode returns the node of the active producer of the flow that a fault is aimed at, and notes
// whose producers are there. A Local queue cannot be served from elsewhere while its node is away.
func (b *Bed) pickNode(ctx context.Context, f Fault, act *Act) (string, error) {
	p, _, err := b.activeProducer(ctx, b.flows[f.Flow])
	if err != nil {
		return "", err
	}
	node := p.Spec.NodeName
	act.What = node + ", of " + p.Name
	for _, of := range b.flows {
		if len(b.view.on(node, v1alpha1.RoleProducer, []*flow{of})) == 0 {
			continue
		}
		act.Flows = append(act.Flows, of.name)
		if !of.shared {
			act.Halts = append(act.Halts, of.name)
		}
	}
	return node, nil
}

// whileCutOff cuts the node that a fault picks off from the network for as long as during runs.
func (b *Bed) whileCutOff(ctx context.Context, f Fault, act *Act, during func(node string) error) error {
	node, err := b.pickNode(ctx, f, act)
	if err != nil {
		return err
	}
	for _, p := range b.view.on(node, v1alpha1.RoleWorker, b.flows) {
		act.Workers = append(act.Workers, p.uid())
	}
	if err := b.cluster.Run(ctx, "partition", node); err != nil {
		return err
	}
	err = during(node)
	if undo := b.cluster.Run(context.WithoutCancel(ctx), "heal", node); undo != nil {
		return errors.Join(errUndo, undo, err)
	}
	return err
}

// cut cuts a node off with everything on it, which runs on.
func (b *Bed) cut(ctx context.Context, f Fault, act *Act) error {
	return b.whileCutOff(ctx, f, act, func(string) error {
		prober.Pause(ctx, f.For)
		return nil
	})
}

// lose ends a node's kubelet, producers and workers without notice. The node returns only after the
// flows have recovered without it.
func (b *Bed) lose(ctx context.Context, f Fault, act *Act) error {
	return b.whileCutOff(ctx, f, act, func(node string) error {
		err := b.powerOff(ctx, node, act)
		if err == nil {
			err = b.recoverWithout(ctx, node)
		}
		if undo := b.cluster.Run(context.WithoutCancel(ctx), "start", node, "kubelet"); undo != nil {
			return errors.Join(errUndo, undo, err)
		}
		return err
	})
}

func (b *Bed) powerOff(ctx context.Context, node string, act *Act) error {
	if err := b.cluster.Run(ctx, "stop", node, "kubelet"); err != nil {
		return err
	}
	for _, p := range slices.Concat(b.view.on(node, v1alpha1.RoleProducer, b.flows), b.view.on(node, v1alpha1.RoleWorker, b.flows)) {
		act.Killed = append(act.Killed, p.containers()...)
		for _, program := range []string{sidecarProgram, appProgram} {
			if _, err := harness.Signal(p.uid(), program, syscall.SIGKILL); err != nil && !errors.Is(err, harness.ErrNotHere) {
				return err
			}
		}
	}
	return nil
}

// recoverWithout follows docs/operate/nodes.md as soon as Kubernetes reports a node as unreachable,
// and waits until all pods run elsewhere.
func (b *Bed) recoverWithout(ctx context.Context, node string) error {
	if err := b.await(ctx, node+" is unreachable", func() bool {
		var n corev1.Node
		return b.client.Get(ctx, client.ObjectKey{Name: node}, &n) == nil &&
			slices.ContainsFunc(n.Spec.Taints, func(t corev1.Taint) bool { return t.Key == corev1.TaintNodeUnreachable })
	}); err != nil {
		return err
	}
	if _, err := b.kubectl.Get(ctx, "taint", "node", node, outOfService); err != nil {
		return err
	}
	var err error
	marked := prober.Now()
	if !b.recovered(ctx, marked) {
		err = fmt.Errorf("%s after %s was marked out of service: %s", recoverLimit, node, b.missing(marked))
	}
	if _, undo := b.kubectl.Get(context.WithoutCancel(ctx), "taint", "node", node, outOfService+"-"); undo != nil {
		return errors.Join(errUndo, undo, err)
	}
	return err
}

// drain evicts what is on a node, as a person does before work on it.
func (b *Bed) drain(ctx context.Context, f Fault, act *Act) error {
	node, err := b.pickNode(ctx, f, act)
	if err != nil {
		return err
	}
	_, err = b.kubectl.Get(ctx, "drain", node, "--ignore-daemonsets", "--delete-emptydir-data", "--timeout=3m", "--pod-selector="+v1alpha1.LabelRole)
	if _, undo := b.kubectl.Get(context.WithoutCancel(ctx), "uncordon", node); undo != nil {
		return errors.Join(errUndo, undo, err)
	}
	return err
}
