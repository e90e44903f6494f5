// Package panics confines a panic in the operator to the object that caused it. A restart would
// not help, because the next process would read the same object.
package panics

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/internal/conditions"
	"github.com/workpulling/workpulling/controllers/internal/patch"
)

// Catch calls f. It logs a panic, with the name of object if that has one, and returns it.
func Catch(object any, f func()) (err error) {
	defer func() {
		if value := recover(); value != nil {
			err = fmt.Errorf("%v", value)
			logger := log.Log
			if named, ok := object.(metav1.Object); ok {
				logger = logger.WithValues("namespace", named.GetNamespace(), "name", named.GetName())
			}
			logger.Error(err, "Recovered from a panic", "stack", string(debug.Stack()))
		}
	}()
	f()
	return nil
}

// Group is an errgroup.Group that passes a panic on to the goroutine that waits.
type Group struct {
	errgroup.Group
	panicked atomic.Value
}

// Go calls f in a new goroutine.
func (g *Group) Go(f func() error) {
	g.Group.Go(func() (err error) {
		if cause := Catch(nil, func() { err = f() }); cause != nil {
			g.panicked.Store(cause)
		}
		return err
	})
}

// Wait waits for all functions, and panics if one did.
func (g *Group) Wait() error {
	err := g.Group.Wait()
	if cause := g.panicked.Load(); cause != nil {
		panic(cause)
	}
	return err
}

// Reconciler reports a panic of next in the conditions of its object. controller-runtime would
// recover and retry too, but leave the object Ready.
func Reconciler[T any, P interface {
	*T
	client.Object
}](next reconcile.Reconciler, c client.Client, conditionsOf func(P) *[]metav1.Condition) reconcile.Reconciler {
	return reconcile.Func(func(ctx context.Context, request reconcile.Request) (result reconcile.Result, err error) {
		name := &metav1.ObjectMeta{Namespace: request.Namespace, Name: request.Name}
		cause := Catch(name, func() { result, err = next.Reconcile(ctx, request) })
		if cause == nil {
			return result, err
		}
		object := P(new(T))
		if err := c.Get(ctx, request.NamespacedName, object); err != nil {
			return result, errors.Join(cause, err)
		}
		before := object.DeepCopyObject().(P)
		ready := conditions.False(v1alpha1.ConditionReady, v1alpha1.ReasonReconcileFailed,
			fmt.Sprintf("the operator panicked on this object: %v; undo its last change, and report the stack in the operator's log", cause))
		conditions.Set(conditionsOf(object), object.GetGeneration(), ready)
		conditions.SetProgress(conditionsOf(object), object.GetGeneration(), conditions.Reconciling(ready.Reason, ready.Message))
		_, err = patch.Status(ctx, c, before, object)
		return result, errors.Join(cause, err)
	})
}
