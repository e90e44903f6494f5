//go:build integration

package operator

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/go-logr/logr"
	. "github.com/onsi/ginkgo/v2"
	. "github.com/onsi/gomega"
	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/client-go/rest"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log/zap"

	operatorpkg "github.com/workpulling/workpulling/internal/app/operator"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/test/integration/environment"
	"github.com/workpulling/workpulling/test/internal/skipped"
)

const (
	runtimeImage = "workpulling/runtime:test"
	// operatorHost is the name of the operator's Service, which nothing resolves here.
	operatorHost = "operator.test"
)

var (
	env *environment.Environment
	// home is the namespace of the operator, reports where it listens.
	home    string
	reports string
	// writes counts what the operator writes.
	writes *counter
	// used is what the operator needed its rights for.
	used *ledger
	// operatorConfig has the operator's rights, stopOperator stops the one that runs.
	operatorConfig *rest.Config
	stopOperator   func()
)

func TestOperator(t *testing.T) {
	RegisterFailHandler(Fail)
	// The garbage collector looks for new kinds every 30 s; until it has seen ours it deletes nothing that belongs to them.
	SetDefaultEventuallyTimeout(90 * time.Second)
	SetDefaultEventuallyPollingInterval(50 * time.Millisecond)
	EnforceDefaultTimeoutsWhenUsingContexts()
	RunSpecs(t, "Operator")
}

// Each Ginkgo process starts its own control plane and operator, so a spec may restart the operator
// without being Serial.
var _ = BeforeSuite(func(ctx SpecContext) {
	var err error
	env, err = environment.Start(ctx, environment.Options{ControllerManagerArgs: []string{
		"--horizontal-pod-autoscaler-sync-period=1s", "--concurrent-gc-syncs=20",
	}, APIServerArgs: []string{
		"--enable-admission-plugins=OwnerReferencesPermissionEnforcement",
		"--enable-aggregator-routing=false", // so that a Service without endpoints leads to this machine
	}})
	Expect(err).NotTo(HaveOccurred())
	DeferCleanup(func() error { return env.Stop() })
	Expect(env.HasControllers).To(BeTrue(), "these tests need a controller manager; unset KUBEBUILDER_ASSETS")
	home, err = env.Namespace(ctx, "operator")
	Expect(err).NotTo(HaveOccurred())
	DeferCleanup(func(ctx SpecContext) error { return env.DeleteNamespace(ctx, home) })
	reports = testkit.FreeAddress(GinkgoTB())
	ctrl.SetLogger(zap.New(zap.WriteTo(GinkgoWriter), zap.UseDevMode(true)))
	writes, used = newCounter(), newLedger()
	operatorConfig = asOperator(ctx)
	stopOperator = startOperator(operatorConfig, operatorOptions())
	DeferCleanup(func() { stopOperator() })
})

func operatorOptions() operatorpkg.Options {
	options := operatorpkg.Defaults()
	options.Namespace, options.RuntimeImage = home, runtimeImage
	_, port, err := net.SplitHostPort(reports)
	Expect(err).NotTo(HaveOccurred())
	options.Address, options.ReportsAddress = net.JoinHostPort(operatorHost, port), reports
	options.MetricsAddress, options.ProbeAddress = "0", "0"
	options.TokenReviewerClusterRole = environment.TokenReviewer(home)
	options.LeaderElection = false
	options.StatusInterval = time.Second
	return options
}

// startOperator runs an operator and returns what stops it.
func startOperator(config *rest.Config, options operatorpkg.Options) func() {
	GinkgoHelper()
	ctx, cancel := context.WithCancel(context.Background())
	op, err := operatorpkg.New(ctx, config, options, operatorpkg.Parts{Metrics: prometheus.NewRegistry()}, logger())
	Expect(err).NotTo(HaveOccurred())
	done := make(chan error, 1)
	go func() { done <- op.Run(ctx) }()
	return func() {
		cancel()
		Eventually(done).Should(Receive(BeNil()))
	}
}

func logger() logr.Logger { return zap.New(zap.WriteTo(GinkgoWriter), zap.UseDevMode(true)) }

// asOperator returns a configuration with the rights of config/rbac and no other, under the policy of config/admission.
func asOperator(ctx context.Context) *rest.Config {
	GinkgoHelper()
	rights, err := environment.OperatorRights(home)
	Expect(err).NotTo(HaveOccurred())
	for _, object := range rights {
		create(ctx, object)
	}
	config := rest.CopyConfig(env.Config)
	config.Impersonate = rest.ImpersonationConfig{
		UserName: environment.OperatorUser(home),
		Groups:   []string{"system:serviceaccounts", "system:serviceaccounts:" + home, "system:authenticated"},
	}
	config.Wrap(writes.wrap)
	config.Wrap(used.wrap)
	return config
}

// create makes an object of the suite, which goes with it.
func create(ctx context.Context, obj client.Object) {
	GinkgoHelper()
	Expect(env.Client.Create(ctx, obj)).To(Succeed())
	DeferCleanup(func(ctx SpecContext) {
		Expect(client.IgnoreNotFound(env.Client.Delete(ctx, obj))).To(Succeed())
	})
}

var _ = ReportAfterSuite("Skipped specs", skipped.Print)
