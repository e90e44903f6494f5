package podhealth

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// The wording of Kubernetes' ResourceQuota and LimitRanger admission plugins.
var (
	unspecifiedIn  = regexp.MustCompile(` for: ([a-z0-9,-]+)`)
	podCount       = regexp.MustCompile(`requested: (\S+,)?(count/)?pods=`)
	containerBound = regexp.MustCompile(`(?:(minimum|maximum) (\S+) usage|(\S+?) max limit to request ratio) per Container is ([0-9.]*[0-9][A-Za-z]*)`)
)

// container is a container of a built pod.
type container struct {
	*corev1.Container
	// path is the container's field in the pod, and field that of its resources in the flow or pool.
	path, field string
}

func isProducer(pod *corev1.Pod) bool { return pod.Labels[v1alpha1.LabelRole] == v1alpha1.RoleProducer }

func templateField(pod *corev1.Pod) string {
	if isProducer(pod) {
		return "spec.producer.template"
	}
	return "spec.template"
}

func containersOf(pod *corev1.Pod) (all []container) {
	template := templateField(pod)
	add := func(kind string, list []corev1.Container) {
		for i := range list {
			field := fmt.Sprintf("%s.spec.%s[name=%s].resources", template, kind, list[i].Name)
			if strings.HasPrefix(list[i].Name, runtimeconfig.ReservedPrefix) {
				field = "spec.runtime.resources"
			}
			all = append(all, container{&list[i], fmt.Sprintf("spec.%s[%d]", kind, i), field})
		}
	}
	add("initContainers", pod.Spec.InitContainers)
	add("containers", pod.Spec.Containers)
	return all
}

// resourceFields lists the fields of the containers that are at fault. It returns "" for none.
func resourceFields(pod *corev1.Pod, atFault func(container) bool) string {
	var fields []string
	for _, c := range containersOf(pod) {
		if atFault(c) && !slices.Contains(fields, c.field) {
			fields = append(fields, c.field)
		}
	}
	return strings.Join(fields, " and ")
}

func allResourceFields(pod *corev1.Pod) string {
	return resourceFields(pod, func(container) bool { return true })
}

func quotaRemedy(text string, pod *corev1.Pod) string {
	switch {
	case strings.Contains(text, "must specify"):
		var names []string
		for _, match := range unspecifiedIn.FindAllStringSubmatch(text, -1) {
			names = append(names, strings.Split(match[1], ",")...)
		}
		if fields := resourceFields(pod, func(c container) bool { return slices.Contains(names, c.Name) }); fields != "" {
			return "set these in " + fields
		}
		return "set these on the containers that a webhook adds, or add a LimitRange with defaults"
	case !strings.Contains(text, "exceeded quota"):
		return "check the quotas of the namespace"
	case !podCount.MatchString(text):
		return "raise the quota or lower " + allResourceFields(pod)
	case isProducer(pod), pod.Labels[v1alpha1.LabelRole] == v1alpha1.RoleSource:
		return "raise the quota"
	}
	return "raise the quota, or lower spec.replicas or spec.update.maxSurge"
}

// limitRangeFields finds the containers outside the quoted bounds, because a LimitRange names none.
// A bound on the whole pod concerns all of them.
func limitRangeFields(text string, pod *corev1.Pod) string {
	bounds := containerBound.FindAllStringSubmatch(text, -1)
	fields := resourceFields(pod, func(c container) bool {
		return slices.ContainsFunc(bounds, func(match []string) bool {
			bound, err := resource.ParseQuantity(match[4])
			name := corev1.ResourceName(strings.TrimPrefix(match[2]+match[3], "["))
			return err == nil && violates(c.Resources, name, match[1], bound)
		})
	})
	if fields == "" || strings.Contains(text, " per Pod ") {
		return allResourceFields(pod)
	}
	return fields
}

// violates checks a bound of the kind "minimum" or "maximum". Any other kind is a ratio.
func violates(resources corev1.ResourceRequirements, name corev1.ResourceName, kind string, bound resource.Quantity) bool {
	request, hasRequest := resources.Requests[name]
	limit, hasLimit := resources.Limits[name]
	switch kind {
	case "minimum":
		return hasRequest && request.Cmp(bound) < 0 || hasLimit && limit.Cmp(bound) < 0
	case "maximum":
		return request.Cmp(bound) > 0 || limit.Cmp(bound) > 0
	}
	return !hasLimit || hasRequest && limit.AsApproximateFloat64() > request.AsApproximateFloat64()*bound.AsApproximateFloat64()
}

// invalidFields names what to correct after a validation error, such as a request above the default
// limit of a LimitRange. The error counts the runtime's containers, which the template lacks.
func invalidFields(err error, pod *corev1.Pod) string {
	var invalid []string
	if answer := apierrors.APIStatus(nil); errors.As(err, &answer) && answer.Status().Details != nil {
		for _, cause := range answer.Status().Details.Causes {
			invalid = append(invalid, cause.Field)
		}
	}
	fields := resourceFields(pod, func(c container) bool {
		return slices.ContainsFunc(invalid, func(field string) bool { return strings.HasPrefix(field, c.path+".resources") })
	})
	switch {
	case fields != "":
		return fields
	case isProducer(pod):
		return "spec.producer"
	}
	return "spec.template"
}
