package operator

import (
	"context"
	"fmt"
	"strconv"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/clock"
	crcache "sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/disruption"
	"github.com/workpulling/workpulling/controllers/scalemetrics"
	"github.com/workpulling/workpulling/internal/scaling/autoscale"
)

// observeNumbers prepares the numbers that autoscalers go by, and learns of everything that may change them.
func (o *Operator) observeNumbers(ctx context.Context) error {
	objects := o.manager.GetCache()
	o.numbers = &scalemetrics.Observer{Objects: objects, Report: o.Registry.Live, Clock: clock.RealClock{}, Sources: o.sources, Draining: o.draining}
	if err := objects.IndexField(ctx, &corev1.Pod{}, indexDraining, func(pod client.Object) []string {
		return []string{strconv.FormatBool(pod.GetDeletionTimestamp() != nil || pod.GetAnnotations()[v1alpha1.AnnotationDraining] != "")}
	}); err != nil {
		return fmt.Errorf("indexing the draining workers: %w", err)
	}
	o.Registry.OnReport(o.changes.Set)
	handler := cache.ResourceEventHandlerFuncs{
		AddFunc:    func(any) { o.changes.Set() },
		UpdateFunc: func(any, any) { o.changes.Set() },
		DeleteFunc: func(any) { o.changes.Set() },
	}
	kinds := []client.Object{&v1alpha1.WorkPullingFlow{}, &v1alpha1.WorkerPool{}}
	if o.sources {
		kinds = append(kinds, &v1alpha1.JobSource{})
	}
	for _, kind := range kinds {
		informer, err := objects.GetInformer(ctx, kind, crcache.BlockUntilSynced(false))
		if err != nil {
			return fmt.Errorf("watching %T: %w", kind, err)
		}
		if _, err := informer.AddEventHandler(handler); err != nil {
			return fmt.Errorf("watching %T: %w", kind, err)
		}
	}
	return nil
}

// indexDraining indexes pods by whether they drain or terminate.
const indexDraining = "draining"

func (o *Operator) draining(ctx context.Context) (map[string]bool, error) {
	var pods corev1.PodList
	err := o.manager.GetCache().List(ctx, &pods, client.MatchingFields{indexDraining: "true"}, client.UnsafeDisableDeepCopy)
	uids := map[string]bool{}
	for i := range pods.Items {
		uids[string(pods.Items[i].UID)] = disruption.DrainsVoluntarily(&pods.Items[i])
	}
	return uids, err
}

// scrapeTimeout bounds a look for a scrape, which waits for nothing but a cache.
const scrapeTimeout = 5 * time.Second

// measure returns the numbers that this process has to tell: none where it does not lead, for then no producer reports to it.
func (o *Operator) measure() autoscale.Snapshot {
	select {
	case <-o.manager.Elected():
	default:
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), scrapeTimeout)
	defer cancel()
	numbers, err := o.numbers.Snapshot(ctx)
	if err != nil {
		o.manager.GetLogger().V(1).Info("There are no numbers for a scrape", "cause", err.Error())
		return nil
	}
	return numbers
}
