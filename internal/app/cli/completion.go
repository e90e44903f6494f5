package cli

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/workpulling/workpulling/internal/app/terminal"
)

// completionTimeout is how long a shell waits for names.
const completionTimeout = 3 * time.Second

// completeNames offers the names that list returns, without those that a terminal cannot show.
func completeNames(list func(context.Context) ([]string, error)) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
		ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
		defer cancel()
		names, _ := list(ctx) // a shell has no place for an error
		return slices.DeleteFunc(names, func(name string) bool {
			return !strings.HasPrefix(name, prefix) || terminal.Line(name) != name
		}), cobra.ShellCompDirectiveNoFileComp
	}
}

// completeFirst completes a command's first argument, and no other.
func completeFirst(list func(context.Context) ([]string, error)) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return completeNames(list)(cmd, args, prefix)
	}
}
