package standalone

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/workpulling/workpulling/internal/app/standalone/changes"
)

// watchCode asks the apps to restart when the code in their directories changes. It must be called
// before they start, so that no change is missed.
func (r *run) watchCode(l *layer) {
	start := func(roots []string, changed func(paths []string)) {
		watcher := changes.NewWatcher(roots, r.Data)
		l.start(func(ctx context.Context) error {
			watcher.Run(ctx, r.Clock, changed)
			return nil
		})
	}
	start(r.plan.set.Files, func(paths []string) {
		r.Screen.warn("%s changed; manifests are read only at the start, so restart the run to apply it", someOf(paths))
	})
	byDir := map[string][]*app{}
	add := func(a *app) {
		dir := filepath.Clean(cmp.Or(a.dir, "."))
		byDir[dir] = append(byDir[dir], a)
	}
	for _, w := range r.replicas {
		add(w.app)
	}
	for _, s := range r.sources {
		add(s.app)
	}
	for dir, apps := range byDir {
		var detector changes.LoopDetector
		roots := append([]string{dir}, r.WatchAlso...)
		for _, a := range apps {
			roots = append(roots, changes.Programs(dir, a.argv)...)
		}
		slices.Sort(roots)
		start(slices.Compact(roots), func(paths []string) {
			if detector.Loops(r.Clock.Now(), paths) {
				r.Screen.warn("%s changes after every restart, so this change is ignored; if the app writes it, add it to .gitignore", someOf(paths))
				return
			}
			r.Screen.say("%s changed: restarting", someOf(paths))
			if slices.ContainsFunc(apps, func(a *app) bool { return changes.NeedsBuild(paths, a.argv) }) {
				r.Screen.warn("--watch does not compile: build the program again to run this edit; if the build restarts nothing, add --watch-also PROGRAM")
			}
			for _, a := range apps {
				select {
				case a.outdated <- struct{}{}:
				default: // a restart is already due
				}
			}
		})
		r.Screen.say("Watching %s for changes to the code", quoted(dir))
	}
}

func someOf(paths []string) string {
	if len(paths) == 1 {
		return paths[0]
	}
	return fmt.Sprintf("%s (and %d more)", paths[0], len(paths)-1)
}

// untilOutdated calls run with a context that also ends when the app's code changes.
func (a *app) untilOutdated(ctx context.Context, run func(context.Context) error, stopping func()) error {
	select {
	case <-a.outdated: // this start reads the new code
	default:
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- run(ctx) }()
	select {
	case err := <-ended:
		return err
	case <-a.outdated:
		stopping()
		cancel()
		return <-ended
	}
}
