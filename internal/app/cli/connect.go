package cli

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/dynamic"

	"github.com/workpulling/workpulling/internal/app/cli/connect"
	"github.com/workpulling/workpulling/internal/app/terminal"
	"github.com/workpulling/workpulling/internal/base/shell"
)

// connectFlags are the flags of connect.
type connectFlags struct {
	cluster clusterFlags
	request connect.Request
}

func connectCommand() *cobra.Command {
	f := &connectFlags{}
	cmd := &cobra.Command{
		Use:   "connect FLOW (--deployment | --statefulset | --cronjob | --pool) NAME",
		Short: "Print what an app needs to submit to a flow", Args: usageArgs(cobra.ExactArgs(1)),
		Long: `Connect prints kubectl commands that grant an app the right to submit to one flow, and mount a token
and the CA in its pods. It changes nothing itself: pipe the output to sh, or copy its YAML into your manifests.
It prints only what is missing. A pool with spec.jobsMaySubmit needs nothing for its own flows.

All that you connect to a flow form one app: they share ids and batches, and can list the flow, and read and
cancel each other's jobs. With --separate, an account has its own ids and reaches only its own jobs.

An app without a ServiceAccount gets one of its own, unless it would lose rights of the account default.`,
		Example: `  workpulling connect orders --deployment web -n shop | sh

  # A pool whose handler submits to the next flow of a pipeline
  workpulling connect pages --pool splitters -n shop | sh

  # An app in another namespace, with several containers
  workpulling connect orders --deployment web -n shop --app-namespace front --container api | sh`,
	}
	f.cluster.add(cmd)
	flags := cmd.Flags()
	for _, kind := range connect.Kinds {
		flags.String(kind.Flag, "", "`name` of the "+kind.Name+" that submits")
	}
	flags.StringVar(&f.request.AppNamespace, "app-namespace", "", "`namespace` of the app, if it is not the flow's")
	flags.StringSliceVarP(&f.request.Containers, "container", "c", nil, "container that submits, if there are several; may be repeated")
	flags.StringVar(&f.request.DefaultAccount, "default-account", "",
		"for an app under the account default: replace gives it its own even if it loses rights, share lets all such pods submit")
	flags.BoolVar(&f.request.Separate, "separate", false, "keep the app's ids and jobs apart from those of other accounts, as for a tenant")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		script, err := f.script(cmd, args[0])
		if err != nil {
			if !isTerminal(cmd.OutOrStdout()) { // a pipeline has the exit code of sh
				fmt.Fprintln(cmd.OutOrStdout(), "exit", exitCode(err))
			}
			return err
		}
		_, err = fmt.Fprint(cmd.OutOrStdout(), script)
		return err
	}
	return cmd
}

func (f *connectFlags) script(cmd *cobra.Command, flow string) (string, error) {
	request, apps := f.request, 0
	for _, kind := range connect.Kinds {
		if flag := cmd.Flag(kind.Flag); flag.Changed {
			request.Kind, request.Name, apps = kind, flag.Value.String(), apps+1
		}
	}
	switch choice := request.DefaultAccount; {
	case apps != 1 || request.Name == "":
		return "", usagef("name one app, with --deployment, --statefulset, --cronjob or --pool")
	case choice != "" && choice != connect.Replace && choice != connect.Share:
		return "", usagef("--default-account %s: %s and %s are known", choice, connect.Replace, connect.Share)
	case f.cluster.set.Changed("token") || f.cluster.set.Changed("password"):
		return "", usagef("the output would contain --token or --password; use a kubeconfig")
	}
	config, namespace, err := f.cluster.config()
	if err != nil {
		return "", err
	}
	c, err := dynamic.NewForConfig(config)
	if err != nil {
		return "", fmt.Errorf("making a client: %w", err)
	}
	request.Flow, request.Namespace, request.AppNamespace = flow, namespace, cmp.Or(request.AppNamespace, namespace)
	plan, err := connect.Read(cmd.Context(), c, request)
	if apierrors.IsForbidden(err) {
		return "", fmt.Errorf("%w\nconnect and its commands need Kubernetes' role admin in the namespaces of the flow and the app", err)
	} else if err != nil {
		return "", err
	}
	for _, note := range plan.Notes {
		fmt.Fprintln(cmd.ErrOrStderr(), terminal.Line(note))
	}
	return plan.Script(f.kubectl())
}

// kubectl returns the command that reaches the same cluster as the same user.
func (f *connectFlags) kubectl() string {
	words := []string{"kubectl"}
	f.cluster.set.VisitAll(func(flag *pflag.Flag) {
		if !flag.Changed || flag.Name == "namespace" {
			return
		}
		values := []string{flag.Value.String()}
		if list, ok := flag.Value.(pflag.SliceValue); ok {
			values = list.GetSlice()
		}
		for _, value := range values {
			words = append(words, "--"+flag.Name+"="+shell.Quote(value))
		}
	})
	return strings.Join(words, " ")
}
