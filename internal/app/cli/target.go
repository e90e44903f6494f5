package cli

import (
	"cmp"
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/standalone"
	"github.com/workpulling/workpulling/internal/app/terminal"
	"github.com/workpulling/workpulling/internal/base/shell"
	"github.com/workpulling/workpulling/internal/kube/access"
)

// targetFlags select a namespace of a cluster, or with --data a standalone run.
type targetFlags struct {
	cluster              clusterFlags
	data, serviceAccount string
	standalone           func() bool
	// submits is set for a command that needs only the rights that `connect` grants.
	submits bool
}

// add registers the flags for cmd and its subcommands.
func (f *targetFlags) add(cmd *cobra.Command) {
	flags := cmd.PersistentFlags()
	flags.StringVar(&f.data, "data", "", "data `directory` of a run on this machine, instead of a cluster")
	flags.StringVar(&f.serviceAccount, "service-account", "", "act as this ServiceAccount instead of those of the viewer, submitter and admin roles")
	f.standalone = func() bool { return f.selectsRun(cmd) }
	must(flags.SetAnnotation("data", annotationSelectsRun, []string{"true"}))
	must(cmd.MarkPersistentFlagDirname("data"))
	f.cluster.add(cmd)
}

// connect returns a client, which the caller closes. It sends no request.
func (f *targetFlags) connect() (*client.Client, error) {
	if f.standalone() {
		if f.data == "" { // an unset variable in a script must not select the cluster
			return nil, usagef("--data is empty; name the data directory of a run")
		}
		if flag := f.clusterFlag(); flag != "" {
			return nil, usagef("--data selects a run on this machine, and --%s a cluster; leave one out", flag)
		}
		return client.ForDataDirectory(f.data), nil
	}
	config, namespace, err := f.cluster.config()
	if errors.Is(err, errNoCluster) {
		return nil, usagef("%w, or select a run on this machine with its data directory, as in --data %s", errNoCluster, standalone.DefaultData)
	} else if err != nil {
		return nil, err
	}
	return client.ForCluster(config, namespace, client.Options{ServiceAccount: f.serviceAccount, FallBackToMountedToken: f.submits && f.cluster.isOwnPod()})
}

// clusterFlag returns the name of a flag that is set and makes sense only for a cluster, or "".
func (f *targetFlags) clusterFlag() string {
	if f.serviceAccount != "" {
		return "service-account"
	}
	return f.cluster.given()
}

// withFlow returns a RunE that calls run with the flow that the first argument names.
func (f *targetFlags) withFlow(run func(cmd *cobra.Command, flow *client.Flow, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		c, err := f.connect()
		if err != nil {
			return err
		}
		defer c.Close()
		return run(cmd, c.Flow(args[0]), args)
	}
}

// advisingAdmin makes each refusal of cmd name the admin role. It is for a command that begins with
// look-ups, whose refusal would name the viewer role. A dry run needs no more than that.
func advisingAdmin(cmd *cobra.Command) *cobra.Command {
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if dryRun, _ := cmd.Flags().GetBool("dry-run"); !dryRun {
			cmd.SetContext(access.WithAdminAdvice(cmd.Context()))
		}
		return run(cmd, args)
	}
	return cmd
}

// addForFlows is add for a command whose first argument is a flow, or whose subcommands' is.
func (f *targetFlags) addForFlows(cmd *cobra.Command) {
	f.add(cmd)
	leaves := cmd.Commands()
	if len(leaves) == 0 {
		leaves = append(leaves, cmd)
	}
	for _, leaf := range leaves {
		leaf.ValidArgsFunction = completeFirst(f.flowNames)
	}
}

// flows returns the flows that exist.
func (f *targetFlags) flows(ctx context.Context) ([]client.Status, error) {
	c, err := f.connect()
	if err != nil {
		return nil, err
	}
	defer c.Close()
	flows, err := c.Flows(ctx)
	return slices.DeleteFunc(flows, func(s client.Status) bool { return s.State == "Missing" }), err
}

func (f *targetFlags) flowNames(ctx context.Context) (names []string, err error) {
	flows, err := f.flows(ctx)
	for _, flow := range flows {
		names = append(names, flow.Name)
	}
	return names, err
}

func (f *targetFlags) poolNames(ctx context.Context) (names []string, err error) {
	flows, err := f.flows(ctx)
	for _, flow := range flows {
		for _, pool := range flow.Pools {
			names = append(names, pool.Name)
		}
	}
	return distinct(names), err
}

var (
	quotedCommand = regexp.MustCompile("`(workpulling|kubectl) [^`]*`")
	plainWord     = regexp.MustCompile(`^[\w@:./-]+$`)
)

// hint escapes a line, and makes each `command` in it reach the same target as cmd.
func (f *targetFlags) hint(cmd *cobra.Command, line string) string {
	return terminal.Line(quotedCommand.ReplaceAllStringFunc(line, func(quoted string) string {
		command := strings.Trim(quoted, "`")
		if rest, ours := strings.CutPrefix(command, "workpulling"); ours {
			command = cmd.Root().DisplayName() + rest
		}
		for _, name := range []string{"data", "kubeconfig", "context", "namespace"} {
			flag := cmd.Flag(name)
			if !flag.Changed || name == "namespace" && strings.Contains(command, " -n ") {
				continue
			}
			value := flag.Value.String()
			if !plainWord.MatchString(value) {
				value = shell.Quote(value)
			}
			command += " " + cmp.Or(unlessZero("-%s", flag.Shorthand), "--"+name) + " " + value
		}
		return "`" + command + "`"
	}))
}
