package flow

import (
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// plan is what one reconcile brings about.
type plan struct {
	objects []client.Object
	// unwanted are removed, where they are there.
	unwanted []client.Object
	// configHash identifies the producer's document among them.
	configHash string
	set        *appsv1.StatefulSet
	// claim is the volume's claim with the metadata it should have; nil where nothing differs.
	claim *corev1.PersistentVolumeClaim
	// growClaim asks for a larger volume; deleteClaim deletes it when the flow is released.
	growClaim, deleteClaim bool
	// annotations are those that the flow should have.
	annotations map[string]string
	ending      ending
}

// makePlan decides what should be. It is pure.
func makePlan(o *observation, settings Settings) (plan, error) {
	flow := o.flow.DeepCopy()
	if flow.Spec.Queue.Type != v1alpha1.QueueMemory {
		metav1.SetMetaDataAnnotation(&flow.ObjectMeta, v1alpha1.AnnotationQueueID, o.queueID())
	}
	p := plan{annotations: flow.Annotations}
	doc := document(flow, intakeOf(o), settings)
	doc.Sources = o.sources
	text, hash, err := runtimeconfig.Marshal(doc)
	if err != nil {
		return plan{}, err
	}
	if flow.DeletionTimestamp != nil {
		p.ending = endingOf(o, hash)
	}
	p.objects, p.unwanted, p.configHash = objects(flow, text, settings, o.sources...), unwanted(flow, settings), hash
	if p.set, err = o.builder(settings).ProducerStatefulSet(flow); err != nil {
		return plan{}, err
	}
	if !flow.Spec.Queue.HasVolume() {
		return p, nil
	}
	volume := volumeOf(flow, o.claim)
	if volume.record != "" {
		p.annotations[AnnotationVolume] = volume.record
	}
	if volume.hold {
		p.set.Spec.Replicas = ptr.To[int32](0)
		return p, nil
	}
	if o.claim != nil && o.claim.DeletionTimestamp == nil {
		p.claim, p.growClaim = desiredClaim(flow, o.claim, o.loadedQueueID()), claimTooSmall(flow, o.claim)
		p.deleteClaim = p.ending.release && !o.keepsVolume()
	}
	return p, nil
}
