package main

import (
	"bufio"
	"fmt"
	"net"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/cache"
)

// recorder fills the histories. It takes all times from its own clock, as events arrive.
type recorder struct {
	mu        sync.Mutex
	start     time.Time
	histories map[string]*history
}

// with calls f under the lock, if the run has a system of that name.
func (r *recorder) with(name string, f func(h *history, now time.Duration)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if h := r.histories[name]; h != nil {
		f(h, time.Since(r.start))
	}
}

// begin starts the trace's clock. Pods that exist count from now.
func (r *recorder) begin() time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.start = time.Now()
	for _, h := range r.histories {
		for name, p := range h.Pods {
			if p.Created = 0; p.End != never {
				delete(h.Pods, name)
			}
		}
	}
	return r.start
}

// stop ends the recording, after which the histories can be read without the lock.
func (r *recorder) stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.histories = nil
}

// serve records one execution for each connection of a worker, until the listener is closed.
func (r *recorder) serve(listener net.Listener) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		go r.recordExecution(conn)
	}
}

func (r *recorder) recordExecution(conn net.Conn) {
	defer conn.Close()
	lines := bufio.NewReader(conn)
	e, name := &execution{End: never}, ""
	if _, err := fmt.Fscanln(lines, &name, &e.Pod, &e.Job); err != nil {
		return // the job has not started
	}
	var broken bool
	r.with(name, func(h *history, now time.Duration) {
		e.Start, h.Executions = now, append(h.Executions, e)
		broken = h.isBroken(e.Pod)
	})
	_, err := fmt.Fprintln(conn, broken)
	if err == nil {
		_, err = lines.ReadString('\n')
	}
	r.with(name, func(_ *history, now time.Duration) { e.End, e.Completed = now, err == nil })
}

// podHandler records the lives of worker pods.
func (r *recorder) podHandler() cache.ResourceEventHandler {
	return cache.ResourceEventHandlerFuncs{
		AddFunc:    func(pod any) { r.recordPod(pod.(*corev1.Pod), false) },
		UpdateFunc: func(_, pod any) { r.recordPod(pod.(*corev1.Pod), false) },
		DeleteFunc: func(pod any) {
			if missed, ok := pod.(cache.DeletedFinalStateUnknown); ok {
				pod = missed.Obj
			}
			r.recordPod(pod.(*corev1.Pod), true)
		},
	}
}

func (r *recorder) recordPod(pod *corev1.Pod, gone bool) {
	r.with(pod.Namespace, func(h *history, now time.Duration) {
		p := h.Pods[pod.Name]
		if p == nil {
			p = &podLife{Created: now, Terminating: never, End: never}
			h.Pods[pod.Name] = p
		}
		p.Node = pod.Spec.NodeName
		if pod.DeletionTimestamp != nil {
			p.Terminating = min(p.Terminating, now)
		}
		if gone || pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed {
			p.End = min(p.End, now)
		}
	})
}
