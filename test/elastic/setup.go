package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"

	keda "github.com/workpulling/workpulling/internal/app/scaler/kedascaler/externalscaler"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/test/harness"
	"github.com/workpulling/workpulling/test/rabbitserver"
)

const (
	clusterName = "workpulling-elastic"
	// drainedNode is the second of the cluster's two nodes. It runs workers and the producers.
	drainedNode   = "node-2"
	remainingNode = "node-1"
	auditPolicy   = `{"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "omitStages": ["RequestReceived"], "rules": [
		{"level": "None", "verbs": ["get", "list", "watch"]}, {"level": "Metadata"}]}`
)

// bench is a cluster and a broker with the systems installed.
type bench struct {
	options
	kubectl *harness.Kubectl
	client  *kubernetes.Clientset
	images  harness.Images
	// host is this machine's address on the cluster's network.
	host            string
	broker          *rabbitserver.Server
	managementURL   string
	scaler          keda.ExternalScalerClient
	recorder        recorder
	recorderAddress string
	submitters      map[string]submitter
	// version is in every pod template. The rollout raises it.
	version  atomic.Int32
	cleanups []func()
}

// setUp leaves each system that has an HPA with one ready worker. Call close even if it fails.
func (b *bench) setUp(ctx context.Context) error {
	b.submitters = map[string]submitter{}
	steps := []func(context.Context) error{b.startCluster, b.startBroker, b.startRecorder, b.installSystems, b.startAdapter}
	if b.scenario == scenarioSlowStart {
		// A cluster has one provider of external metrics, so KEDA replaces the adapter.
		steps = []func(context.Context) error{b.startCluster, b.enableManagement, b.startBroker, b.startRecorder, b.installSystems, b.installKEDA}
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (b *bench) close() {
	for _, cleanup := range slices.Backward(b.cleanups) {
		cleanup()
	}
}

func (b *bench) startCluster(ctx context.Context) (err error) {
	// The run drains a node and reads the audit log, so it never uses an existing cluster.
	for name, value := range map[string]string{"CLUSTER_NAME": clusterName, "NODES": "2", testkit.KubeconfigVariable: ""} {
		if err := os.Setenv(name, value); err != nil {
			return err
		}
	}
	policy := filepath.Join(b.dir, "audit-policy.json")
	if err := os.WriteFile(policy, []byte(auditPolicy), 0o600); err != nil {
		return err
	}
	cluster := harness.LocalCluster(".")
	if err := cluster.Run(ctx, "down"); err != nil {
		return err
	}
	b.cleanups = append(b.cleanups, func() {
		if err := cluster.Run(context.WithoutCancel(ctx), "down"); err != nil {
			say("%v", err)
		}
	})
	say("starting the cluster %s; the first time, building Kubernetes takes about ten minutes", clusterName)
	if err := cluster.Run(ctx, "up", "--nodes=2", "--apiserver-arg=--audit-policy-file="+policy,
		"--apiserver-arg=--audit-log-path="+b.auditLog(), "--apiserver-arg=--audit-log-maxsize=100000"); err != nil {
		return err
	}
	if b.kubectl, b.images, err = harness.Prepare(ctx, ".", os.Stderr); err != nil {
		return err
	}
	config, err := clientcmd.BuildConfigFromFlags("", b.kubectl.Kubeconfig)
	if err != nil {
		return err
	}
	config.QPS = -1
	if b.client, err = kubernetes.NewForConfig(config); err != nil {
		return err
	}
	b.host, err = harness.HostAddress(ctx, b.kubectl)
	return err
}

func (b *bench) auditLog() string { return filepath.Join(b.dir, "audit.log") }

func (b *bench) listen(ctx context.Context) (net.Listener, error) {
	return new(net.ListenConfig).Listen(ctx, "tcp", net.JoinHostPort(b.host, "0"))
}

func (b *bench) startBroker(ctx context.Context) (err error) {
	say("starting RabbitMQ")
	if b.broker, err = rabbitserver.Start(ctx, rabbitserver.Options{Dir: b.dir, Host: b.host}); err != nil {
		return err
	}
	b.cleanups = append(b.cleanups, b.broker.Stop)
	return nil
}

func (b *bench) startRecorder(ctx context.Context) error {
	// Times since the zero Time would all be never, so a pod that ends during setup would not end.
	b.recorder.start, b.recorder.histories = time.Now(), map[string]*history{}
	for _, s := range b.systems {
		b.recorder.histories[s.Name] = &history{System: s, Pods: map[string]*podLife{}}
	}
	listener, err := b.listen(ctx)
	if err != nil {
		return err
	}
	b.recorderAddress = listener.Addr().String()
	go b.recorder.serve(listener)
	ctx, cancel := context.WithCancel(ctx)
	b.cleanups = append(b.cleanups, cancel, func() { _ = listener.Close() })
	factory := informers.NewSharedInformerFactoryWithOptions(b.client, 0,
		informers.WithTweakListOptions(func(o *metav1.ListOptions) { o.LabelSelector = "app=worker" }))
	_, err = factory.Core().V1().Pods().Informer().AddEventHandler(b.recorder.podHandler())
	factory.Start(ctx.Done())
	return err
}

func (b *bench) values(s system) manifestValues {
	return manifestValues{
		system: s, Image: b.images.AppRepository + ":" + b.images.Tag, Program: b.worker, Recorder: b.recorderAddress, Broker: b.broker.URL(),
		Version: int(b.version.Load()), MaxPods: cmp.Or(s.PodLimit, maxPods), WindowSeconds: int(b.window / time.Second), Management: b.managementURL,
	}
}

// installSystems keeps the operator and the scaler off the drained node, and puts the producers on it.
func (b *bench) installSystems(ctx context.Context) error {
	if err := b.kubectl.Do(ctx, "cordon", drainedNode); err != nil {
		return err
	}
	if slices.ContainsFunc(b.systems, func(s system) bool { return s.Kind == kindPool }) {
		if err := b.kubectl.Install(ctx, ".", b.images, "replicas=1",
			"scaler.enabled=true", "scaler.replicas=1", "scaler.keda.enabled=true", "scaler.externalMetrics=Disabled"); err != nil {
			return err
		}
	}
	if err := errors.Join(b.kubectl.Do(ctx, "uncordon", drainedNode), b.kubectl.Do(ctx, "cordon", remainingNode)); err != nil {
		return err
	}
	for _, s := range b.systems {
		say("installing: %s", s.Title)
		if err := b.kubectl.Do(ctx, "create", "namespace", s.Name); err != nil {
			return err
		}
		if err := b.applyWorkload(ctx, s); err != nil {
			return fmt.Errorf("installing %s: %w", s.Name, err)
		}
	}
	for _, s := range b.systems {
		if err := b.awaitWorkload(ctx, s); err != nil {
			return fmt.Errorf("waiting for %s: %w", s.Name, err)
		}
	}
	return b.kubectl.Do(ctx, "uncordon", remainingNode)
}

// awaitWorkload waits until a system can take jobs.
func (b *bench) awaitWorkload(ctx context.Context, s system) (err error) {
	switch s.Kind {
	case kindJob:
		return nil
	case kindDeployment:
		return b.kubectl.Do(ctx, "-n", s.Name, "rollout", "status", "deployment/workers", "--timeout=3m")
	}
	if err := b.kubectl.Do(ctx, "-n", s.Name, "wait", "--for=condition=Ready", "workpullingflow/jobs", "workerpool/workers", "--timeout=3m"); err != nil {
		return err
	}
	if b.submitters[s.Name], err = b.intakeSubmitter(ctx, s); err != nil || !s.HPA {
		return err
	}
	if err := b.connectScaler(ctx, s); err != nil {
		return err
	}
	var unknown error
	if wait.PollUntilContextTimeout(ctx, time.Second, time.Minute, true, func(ctx context.Context) (bool, error) {
		_, unknown = b.metric(ctx, s.Name)
		return unknown == nil, nil
	}) != nil {
		return fmt.Errorf("reading the pool's metric: %w", unknown)
	}
	return nil
}

// applyWorkload creates a system's queue and objects.
func (b *bench) applyWorkload(ctx context.Context, s system) (err error) {
	if s.Kind != kindPool {
		if b.submitters[s.Name], err = b.brokerSubmitter(s); err != nil || s.Kind == kindJob {
			return err
		}
	}
	text, err := render(s.Kind, b.values(s))
	if err != nil {
		return err
	}
	return b.kubectl.Apply(ctx, text)
}
