package flow

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/internal/usermetadata"
	"github.com/workpulling/workpulling/controllers/podbuilder"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// AnnotationVolume, on a flow, remembers the claim and the volume that its jobs are on, as "<claim UID>/<volume name>". Removing it
// tells the operator to go on with whatever volume there is.
const AnnotationVolume = "workpulling.dev/volume"

const (
	annotationDefaultClass     = "storageclass.kubernetes.io/is-default-class"
	annotationBetaDefaultClass = "storageclass.beta.kubernetes.io/is-default-class"
	inTree                     = "kubernetes.io/"
)

func claimName(flow *v1alpha1.WorkPullingFlow) string {
	return runtimeconfig.VolumeData + "-" + runtimeconfig.ProducerName(flow.Name) + "-0"
}

// storage is the class of a volume that is still to be made.
type storage struct {
	// problem says, for a person, why no volume can be made.
	problem     flowstate.Problem
	provisioner string
	// csi says that the provisioner is a CSI driver of this cluster.
	csi bool
}

// accessMode is ReadWriteOncePod where that works, for it fences a second pod; only CSI drivers know it.
func (s storage) accessMode() corev1.PersistentVolumeAccessMode {
	if s.csi && !strings.HasPrefix(s.provisioner, inTree) {
		return corev1.ReadWriteOncePod
	}
	return corev1.ReadWriteOnce
}

func storageOf(flow *v1alpha1.WorkPullingFlow, classes []storagev1.StorageClass) storage {
	var wanted *string
	if local := flow.Spec.Queue.Local; local != nil {
		wanted = local.StorageClassName
	}
	if wanted != nil && *wanted == "" {
		return storage{}
	}
	// Of several default classes, Kubernetes takes the newest, and of those the first by name.
	classes = slices.SortedFunc(slices.Values(classes), func(a, b storagev1.StorageClass) int {
		return cmp.Or(b.CreationTimestamp.Compare(a.CreationTimestamp.Time), cmp.Compare(a.Name, b.Name))
	})
	for _, class := range classes {
		isDefault := class.Annotations[annotationDefaultClass] == "true" || class.Annotations[annotationBetaDefaultClass] == "true"
		if wanted != nil && class.Name == *wanted || wanted == nil && isDefault {
			return storage{provisioner: class.Provisioner}
		}
	}
	if wanted == nil {
		return storage{problem: flowstate.New(v1alpha1.ReasonVolumePending, "the cluster has no default StorageClass",
			"mark one as default, or recreate the flow with spec.queue.local.storageClassName")}
	}
	return storage{problem: flowstate.New(v1alpha1.ReasonVolumePending, fmt.Sprintf("there is no StorageClass %q", *wanted),
		"create it, or recreate the flow with another spec.queue.local.storageClassName")}
}

// volumeState is how the volume of a Local queue is.
type volumeState struct {
	// record is the value that AnnotationVolume should have.
	record string
	// missing says, for a person, that the volume with the flow's jobs is not the one there is.
	missing flowstate.Problem
	// hold says that no producer may start, because it would start on another volume.
	hold bool
}

// volumeOf compares the claim with the one that the flow's jobs are on.
func volumeOf(flow *v1alpha1.WorkPullingFlow, claim *corev1.PersistentVolumeClaim) volumeState {
	recorded := flow.Annotations[AnnotationVolume]
	uid, volume, _ := strings.Cut(recorded, "/")
	goOn := fmt.Sprintf("restore it, or give its jobs up with `kubectl annotate -n %s wpf %s %s-`", flow.Namespace, flow.Name, AnnotationVolume)
	switch {
	case claim == nil && recorded == "":
		return volumeState{}
	case claim == nil:
		return volumeState{record: recorded, hold: true, missing: flowstate.New(v1alpha1.ReasonVolumeMissing,
			fmt.Sprintf("PersistentVolumeClaim %s with the flow's jobs (volume %s) was deleted", claimName(flow), volume), goOn)}
	case recorded != "" && string(claim.UID) != uid && claim.Spec.VolumeName != volume && !restoredTogether(flow, claim):
		return volumeState{record: recorded, hold: true, missing: flowstate.New(v1alpha1.ReasonVolumeMissing,
			fmt.Sprintf("PersistentVolumeClaim %s is a new one; the flow's jobs are on volume %s", claim.Name, volume), goOn)}
	case claim.DeletionTimestamp != nil:
		return volumeState{record: recorded, missing: flowstate.New(v1alpha1.ReasonVolumeMissing,
			fmt.Sprintf("PersistentVolumeClaim %s is being deleted and goes when the producer's pod stops", claim.Name),
			"do not stop it before its jobs are done or saved")}
	case claim.Status.Phase == corev1.ClaimLost:
		return volumeState{record: recorded, missing: flowstate.New(v1alpha1.ReasonVolumeMissing,
			fmt.Sprintf("volume %s of PersistentVolumeClaim %s is lost", claim.Spec.VolumeName, claim.Name),
			"restore it")}
	case claim.Status.Phase == corev1.ClaimBound:
		return volumeState{record: string(claim.UID) + "/" + claim.Spec.VolumeName}
	}
	return volumeState{record: recorded}
}

// restoredTogether reports whether flow and claim come from one backup. A restore from a snapshot
// changes both the claim's UID and the volume's name, and it drops the flow's status.
func restoredTogether(flow *v1alpha1.WorkPullingFlow, claim *corev1.PersistentVolumeClaim) bool {
	id := claim.Annotations[v1alpha1.AnnotationQueueID]
	return flow.Status.Queue == nil && id != "" && id == flow.QueueID()
}

// claimMetadata returns what the user asks for on the volume's claim, or nil.
func (o *observation) claimMetadata() *v1alpha1.ObjectMetadata {
	return usermetadata.Merge(o.inherited, ptr.Deref(o.flow.Spec.Queue.Local, v1alpha1.LocalQueueSpec{}).ClaimMetadata)
}

// desiredClaim returns the claim with the flow's labels and the id of the loaded queue, if known,
// or nil if nothing differs. It drops the owner reference that earlier releases set, with which
// the garbage collector would delete the volume regardless of the deletion policy.
func desiredClaim(flow *v1alpha1.WorkPullingFlow, claim *corev1.PersistentVolumeClaim, metadata *v1alpha1.ObjectMetadata, queueID string) *corev1.PersistentVolumeClaim {
	after := claim.DeepCopy()
	usermetadata.Set(after, metadata)
	after.Labels = labels.Merge(after.Labels, podbuilder.ProducerLabels(flow))
	if queueID != "" {
		metav1.SetMetaDataAnnotation(&after.ObjectMeta, v1alpha1.AnnotationQueueID, queueID)
	}
	after.OwnerReferences = slices.DeleteFunc(after.OwnerReferences, func(ref metav1.OwnerReference) bool {
		return ref.Kind == v1alpha1.KindWorkPullingFlow
	})
	if equality.Semantic.DeepEqual(after, claim) {
		return nil
	}
	return after
}

func claimTooSmall(flow *v1alpha1.WorkPullingFlow, claim *corev1.PersistentVolumeClaim) bool {
	return claim.Status.Phase == corev1.ClaimBound && claim.Spec.Resources.Requests.Storage().Cmp(flow.Spec.Queue.VolumeSize()) < 0
}

// oversized reports a size below that of the claim, which the operator never lowers. The claim's
// request counts and not its capacity, because provisioners round up.
func (o *observation) oversized() flowstate.Problem {
	size := o.flow.Spec.Queue.VolumeSize()
	if o.claim == nil || o.claim.Spec.Resources.Requests.Storage().Cmp(size) <= 0 {
		return flowstate.Problem{}
	}
	return flowstate.Warning(v1alpha1.ReasonVolumeLargerThanSpec, "the volume cannot shrink to "+size.String(),
		"set spec.queue.local.size to "+o.claim.Spec.Resources.Requests.Storage().String())
}
