package cli

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"k8s.io/client-go/tools/clientcmd"
)

func visitCommands(cmd *cobra.Command, visit func(*cobra.Command)) {
	if cmd.IsAvailableCommand() {
		visit(cmd)
	}
	for _, sub := range cmd.Commands() {
		visitCommands(sub, visit)
	}
}

var (
	exampleCall = regexp.MustCompile(`(?m)(?:^ +|\| |&& )workpulling ((?:'[^']*'|[^|<>&#\\\n])*)`)
	shellWord   = regexp.MustCompile(`(?:'[^']*'|"[^"]*"|\S)+`)
)

func TestEveryCommandHasExamplesThatParse(t *testing.T) {
	visitCommands(command(""), func(cmd *cobra.Command) {
		calls := exampleCall.FindAllStringSubmatch(cmd.Example, -1)
		if len(calls) == 0 {
			t.Errorf("%s has no example", cmd.CommandPath())
		}
		for _, call := range calls {
			if err := parseCall(shellWord.FindAllString(call[1], -1)); err != nil {
				t.Errorf("%s: %v", call[0], err)
			}
		}
	})
}

func parseCall(words []string) error {
	cmd, args, err := command("").Find(words)
	if err != nil {
		return err
	}
	if err := cmd.ParseFlags(args); err != nil {
		return fmt.Errorf("%s: %w", cmd.CommandPath(), err)
	}
	return cmd.ValidateArgs(cmd.Flags().Args())
}

func TestConnectionFlagsOfTheFirstReleaseRemain(t *testing.T) {
	var released pflag.FlagSet
	clientcmd.BindOverrideFlags(&clientcmd.ConfigOverrides{}, &released, clientcmd.RecommendedConfigOverrideFlags(""))
	for _, line := range []string{"rollout status", "queue export", "status"} {
		cmd, _, err := command("").Find(strings.Fields(line))
		must(err)
		released.VisitAll(func(want *pflag.Flag) {
			if got := cmd.Flag(want.Name); got == nil || got.Value.Type() != want.Value.Type() {
				t.Errorf("%s lacks --%s", line, want.Name)
			}
		})
	}
}
