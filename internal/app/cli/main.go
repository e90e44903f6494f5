// Package cli implements the workpulling command.
//
// Invariants:
//   - Flags become options, and nothing else is decided here.
//   - The exit code says how it went, as exitCodesHelp lists.
//   - Text from a job, a pod or a server passes through package terminal before it is shown.
package cli

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/workpulling/workpulling/internal/app/standalone"
	"github.com/workpulling/workpulling/internal/app/terminal"
	"github.com/workpulling/workpulling/sidecar/worker/launcher"
)

// Main runs the command line in os.Args and exits the process if it fails. version is the release
// that the linker set, or empty.
func Main(version string) {
	if filepath.Base(os.Args[0]) == launcher.HelperName {
		os.Exit(launcher.Helper(os.Args[1:]))
	}
	root := command(version)
	if strings.HasPrefix(filepath.Base(os.Args[0]), "kubectl_complete-") { // how kubectl asks a plugin for completions
		root.SetArgs(append([]string{cobra.ShellCompRequestCmd}, os.Args[1:]...))
	}
	if code := execute(untilSignal(), root); code != 0 {
		os.Exit(code)
	}
}

// execute runs a command, prints its error, and returns the exit code.
func execute(ctx context.Context, root *cobra.Command) int {
	cmd, err := root.ExecuteContextC(ctx)
	if err != nil {
		fmt.Fprintln(root.ErrOrStderr(), "workpulling:", terminal.Text(suggestData(cmd, err).Error()))
	}
	return exitCode(err)
}

// untilSignal is a context that ends with the first SIGINT or SIGTERM. The second one ends the process; its guard ends the apps.
func untilSignal() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	go func() {
		<-signals
		cancel()
		<-signals
		os.Exit(exitSignal)
	}()
	return ctx
}

func command(version string) *cobra.Command {
	root := group(&cobra.Command{
		Use:   "workpulling",
		Short: "Run, inspect and steer flows of jobs",
		Long: "Workpulling runs, inspects and steers flows of jobs. Commands reach the cluster of your kubeconfig,\n" +
			"or with --data DIR a run on this machine.",
		Example: `  workpulling status -n shop
  workpulling dead-letters list orders -n shop
  workpulling status orders --data workpulling-data --watch`,
		SilenceUsage:  true,
		SilenceErrors: true,
	}, statusCommand(), jobsCommand(), batchesCommand(), deadLettersCommand(), advisingAdmin(logsCommand()), suspendCommand(), resumeCommand(), setCommand())
	addVersionFlag(root, version)
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if args := cmd.Flags().Args(); cmd.HasSubCommands() && len(args) > 0 {
			if unknown := cmd.ValidateArgs(args); unknown != nil {
				return unknown // the flag is unknown only because the command is
			}
		}
		return &usageError{fmt.Errorf("%w; see %s --help", err, cmd.CommandPath())}
	})
	root.AddCommand(runCommand(), rolloutCommand(), queueCommand(), versionCommand(version), guardCommand(), launcherCommand())
	root.AddCommand(initCommand(), submitCommand(), connectCommand(), outboxCommand())
	root.AddCommand(uiCommand(), simulateCommand(), triggerCommand())
	root.AddCommand(&cobra.Command{Use: "exit-codes", Short: "What the exit codes mean", Long: exitCodesHelp})
	root.SetGlobalNormalizationFunc(flagAlias)
	sortIntoSections(root)
	if strings.HasPrefix(filepath.Base(os.Args[0]), "kubectl-") {
		root.Annotations = map[string]string{cobra.CommandDisplayNameAnnotation: "kubectl workpulling"}
		prefixExamples(root)
	}
	return root
}

// flagAlias lets --task stand for --type.
func flagAlias(flags *pflag.FlagSet, name string) pflag.NormalizedName {
	if name == "task" && flags.Lookup("type") != nil {
		return "type"
	}
	return pflag.NormalizedName(name)
}

// Commands returns the tree of commands, from which hack/refdoc writes the CLI reference.
func Commands() *cobra.Command { return command("") }

// guardCommand is what `run` starts beside itself.
func guardCommand() *cobra.Command {
	return &cobra.Command{
		Use:    "guard",
		Short:  "End the apps of a run that was killed",
		Hidden: true,
		Args:   cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			signal.Ignore(syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
			return standalone.Guard(cmd.InOrStdin())
		},
	}
}

// launcherCommand is the app that `run` starts for a pool whose handler is a command.
func launcherCommand() *cobra.Command {
	return &cobra.Command{
		Use:                "launcher PROGRAM [ARGUMENT...]",
		Short:              "Run a program for each job of a worker",
		Hidden:             true,
		DisableFlagParsing: true,
		RunE: func(cmd *cobra.Command, argv []string) error {
			self, err := os.Executable()
			if err != nil {
				return fmt.Errorf("finding this program: %w", err)
			}
			return standalone.Launch(cmd.Context(), []string{self, "guard"}, argv)
		},
	}
}
