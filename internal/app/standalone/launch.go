package standalone

import (
	"context"
	"log"
	"os"

	"k8s.io/utils/clock"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/sidecar/worker/launcher"
	"github.com/workpulling/workpulling/sidecar/worker/proctree"
)

// Launch is the app of a replica whose handler is the command argv. Each job has a process group
// that the run's guard does not know, so the launcher starts a guard of its own with guardArgv.
func Launch(ctx context.Context, guardArgv, argv []string) error {
	guard, err := startGuard(guardArgv, clock.RealClock{}, log.New(os.Stderr, "launcher: ", 0).Printf)
	if err != nil {
		return err
	}
	defer guard.close()
	return launcher.Run(ctx, launcher.Options{
		Socket: os.Getenv(runtimeconfig.EnvSocket), Argv: argv, Environ: os.Environ(), Log: os.Stderr,
		Track: func(tree *proctree.Tree) func() {
			guard.began(tree.Group, tree.Mark)
			return func() { guard.end(tree.Group) }
		},
	})
}
