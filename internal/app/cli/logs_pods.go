package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/utils/ptr"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/terminal"
	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

const (
	// podListInterval is how soon --follow notices a new or restarted container.
	podListInterval = 2 * time.Second
	// maxLogLine is the length at which a line is split.
	maxLogLine = 64 << 10
)

// containerLog is the output of one run of a container.
type containerLog struct {
	pod, container, id, prefix string
	previous                   bool
}

// podLogs prints the logs of a flow's pods.
type podLogs struct {
	*logsFlags
	pods     corev1client.PodInterface
	selector labels.Set

	mu          sync.Mutex // keeps lines whole
	out, errOut io.Writer
}

func (f *logsFlags) printPodLogs(cmd *cobra.Command, flow string) error {
	core, namespace, err := f.target.cluster.core()
	if err != nil {
		return err
	}
	p := &podLogs{
		logsFlags: f, pods: core.Pods(namespace), out: cmd.OutOrStdout(), errOut: cmd.ErrOrStderr(),
		selector: labels.Set{v1alpha1.LabelPullsFrom(flow): v1alpha1.PullsFrom, v1alpha1.LabelRole: v1alpha1.RoleWorker},
	}
	if f.producer {
		p.selector = labels.Set{v1alpha1.LabelFlow: flow, v1alpha1.LabelRole: v1alpha1.RoleProducer}
	} else if f.pool != "" {
		p.selector[v1alpha1.LabelPool] = f.pool
	}
	logs, err := p.list(cmd.Context())
	if err == nil {
		if len(logs) == 0 {
			fmt.Fprintln(p.errOut, f.target.hint(cmd, "No selected container has such output yet; see `workpulling status "+flow+"`."))
		}
		err = p.print(cmd.Context(), logs)
	}
	if apierrors.IsForbidden(err) {
		return &client.Error{Kind: client.ErrForbidden, Message: err.Error() + "; the ClusterRole workpulling-admin grants this"}
	}
	return err
}

// list returns the selected containers that have output.
func (p *podLogs) list(ctx context.Context) (logs []containerLog, err error) {
	pods, err := p.pods.List(ctx, metav1.ListOptions{LabelSelector: p.selector.String()})
	if err != nil {
		return nil, err
	}
	for i := range pods.Items {
		pod := &pods.Items[i]
		statuses := p.containers(pod)
		for _, status := range statuses {
			log := containerLog{pod: pod.Name, container: status.Name, id: status.ContainerID, prefix: pod.Name}
			if len(statuses) > 1 {
				log.prefix += "/" + status.Name
			}
			// The kubelet keeps one ended run. Until the restart, that is the current one.
			log.previous = p.previous && status.State.Terminated == nil
			if log.id != "" && (!log.previous || status.LastTerminationState.Terminated != nil) {
				logs = append(logs, log)
			}
		}
	}
	return logs, nil
}

// containers selects a pod's containers. The template's init containers count until the app starts,
// because one that fails, such as a model's download, is then the only one with output.
func (p *podLogs) containers(pod *corev1.Pod) (selected []corev1.ContainerStatus) {
	if !p.sidecar {
		selected = slices.Clone(pod.Status.ContainerStatuses)
	}
	for _, s := range pod.Status.InitContainerStatuses {
		wanted := !p.sidecar && pod.Status.Phase == corev1.PodPending
		if s.Name == runtimeconfig.ContainerSidecar {
			wanted = p.sidecar || p.producer
		}
		if wanted {
			selected = append(selected, s)
		}
	}
	return selected
}

func (p *podLogs) print(ctx context.Context, logs []containerLog) (err error) {
	options := corev1.PodLogOptions{Follow: p.follow}
	if p.tail >= 0 {
		options.TailLines = &p.tail
	}
	if p.since > 0 {
		options.SinceSeconds = ptr.To(int64(math.Ceil(p.since.Seconds())))
	}
	if p.follow {
		return p.followAll(ctx, logs, options)
	}
	for _, log := range logs {
		failure := p.copy(ctx, log, options)
		if apierrors.IsForbidden(failure) || ctx.Err() != nil {
			return failure
		}
		err = errors.Join(err, failure)
	}
	return err
}

// followAll streams logs, and those of later containers from their start, until ctx ends.
func (p *podLogs) followAll(parent context.Context, logs []containerLog, options corev1.PodLogOptions) error {
	ctx, stop := context.WithCancelCause(parent)
	var streams sync.WaitGroup
	defer streams.Wait()
	defer stop(nil)
	report := func(err error) {
		if apierrors.IsForbidden(err) {
			stop(err)
		} else if err != nil && ctx.Err() == nil {
			p.println(p.errOut, err.Error())
		}
	}
	var followed sync.Map // by containerLog: true while its stream is open or has ended, else when the stream broke
	for {
		for _, log := range logs {
			state, known := followed.Swap(log, true)
			options := options
			if broke, ok := state.(metav1.Time); ok {
				options = corev1.PodLogOptions{Follow: true, SinceTime: &broke}
			} else if known {
				continue
			}
			streams.Go(func() {
				if err := p.copy(ctx, log, options); err != nil {
					followed.Store(log, metav1.Now())
					report(err)
				}
			})
		}
		if !backoff.Sleep(ctx, podListInterval) {
			break
		}
		var err error
		logs, err = p.list(ctx)
		report(err)
		options = corev1.PodLogOptions{Follow: true}
	}
	if parent.Err() != nil {
		return nil // Ctrl-C is how following ends
	}
	return context.Cause(ctx)
}

func (p *podLogs) copy(ctx context.Context, log containerLog, options corev1.PodLogOptions) error {
	options.Container, options.Previous = log.container, log.previous
	stream, err := p.pods.GetLogs(log.pod, &options).Stream(ctx)
	if apierrors.IsNotFound(err) { // the worker has left
		return nil
	} else if err == nil {
		defer stream.Close()
		for lines := bufio.NewReaderSize(stream, maxLogLine); err == nil; {
			var line []byte
			if line, _, err = lines.ReadLine(); err == nil {
				p.println(p.out, "["+log.prefix+"] "+string(line))
			}
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return fmt.Errorf("reading the log of %s: %w", log.prefix, err)
}

func (p *podLogs) println(out io.Writer, line string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	fmt.Fprintln(out, terminal.Text(line))
}
