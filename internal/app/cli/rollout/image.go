package rollout

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/retry"

	"github.com/workpulling/workpulling/api/v1alpha1"
)

// SetImages changes the images of a pool's containers, and records that as the change cause. The
// container "" is the only one, or the one named app. A dry run stores nothing.
func (c Cluster) SetImages(ctx context.Context, name string, images map[string]string, dryRun bool) (change Change, err error) {
	err = retry.RetryOnConflict(retry.DefaultRetry, func() error {
		pool, err := c.readablePool(ctx, name)
		if err != nil {
			return err
		}
		patch, summary, err := imageOperations(pool, images)
		if err != nil || len(patch) == 0 {
			change = Change{Pool: pool, Did: "not changed: it has that image already"}
			return err
		}
		annotations := map[string]string{}
		maps.Copy(annotations, pool.Annotations)
		annotations[v1alpha1.AnnotationChangeCause] = "set image " + summary
		body, err := json.Marshal(append(patch,
			operation{"replace", "/metadata/resourceVersion", pool.ResourceVersion}, operation{"add", "/metadata/annotations", annotations}))
		if err != nil {
			return err
		}
		if pool, err = c.patch(ctx, name, types.JSONPatchType, body, dryRun); err != nil {
			return c.explain("changing", name, err)
		}
		change = Change{Pool: pool, Did: "updated: " + summary, Notes: notes(pool)}
		return nil
	})
	return change, err
}

// imageOperations returns the operations for the images that differ, and a summary of them.
func imageOperations(pool *v1alpha1.WorkerPool, images map[string]string) (patch []operation, summary string, err error) {
	spec := pool.Spec.Template.Spec
	var names, changed []string
	for _, container := range slices.Concat(spec.Containers, spec.InitContainers) {
		names = append(names, container.Name)
	}
	for _, name := range slices.Sorted(maps.Keys(images)) {
		image := images[name]
		if name == "" && len(spec.Containers) == 1 {
			name = spec.Containers[0].Name
		} else if name == "" {
			name = "app"
		}
		if !slices.Contains(names, name) {
			return nil, "", fmt.Errorf("WorkerPool %q has no container %q; write CONTAINER=IMAGE with one of %s", pool.Name, name, strings.Join(names, ", "))
		}
		for field, containers := range map[string][]corev1.Container{"containers": spec.Containers, "initContainers": spec.InitContainers} {
			if at := slices.IndexFunc(containers, func(c corev1.Container) bool { return c.Name == name && c.Image != image }); at >= 0 {
				patch = append(patch, operation{"add", fmt.Sprintf("/spec/template/spec/%s/%d/image", field, at), image})
				changed = append(changed, name+"="+image)
			}
		}
	}
	return patch, strings.Join(changed, " "), nil
}
