package main

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/workpulling/workpulling/internal/app/cli"
)

const cliIntro = "# CLI reference\n\n" +
	"Generated from the code by `make docs`. This page lists every command and flag of `workpulling`.\n" +
	"A command's `--help` has more examples, and the [CLI guide](../guides/cli.md) shows common tasks.\n\n"

const connectionIntro = "## Connection flags\n\n" +
	"These flags select a cluster and a namespace, or a run on this machine. Every command takes them, unless its section says otherwise.\n\n"

// explainedFlags are the connection flags that get a row of their own. kubectl explains the others.
var explainedFlags = []string{"cache-dir", "context", "data", "kubeconfig", "namespace", "service-account"}

// cliPage is a page with a section for each command of the CLI.
func cliPage() string {
	root := cli.Commands()
	// Cobra adds this command itself, with a page of help for each shell.
	root.AddCommand(&cobra.Command{
		Use: "completion", Short: "Print a script that completes commands in a shell",
		Long: "The shell is bash, fish, powershell or zsh. `workpulling completion bash --help` says how to install the script.",
	})
	var page strings.Builder
	page.WriteString(cliIntro + "| Command | Purpose |\n|---|---|\n")
	commands := subcommands(root)
	for _, cmd := range commands {
		fmt.Fprintf(&page, "| [`%s`](#%s) | %s |\n", cmd.Name(), strings.ReplaceAll(cmd.CommandPath(), " ", "-"), cell(markdown(cmd.Short)))
	}
	// The command jobs has the connection flags and no others.
	connection := commands[slices.IndexFunc(commands, func(cmd *cobra.Command) bool { return cmd.Name() == "jobs" })].PersistentFlags()
	page.WriteString("\n" + connectionIntro + connectionTable(connection))
	shared := sharedFlags(root, connection)
	page.WriteString("## Shared flags\n\nEach command's section names those that it takes.\n\n" + flagTable(shared))
	for _, cmd := range commands {
		writeCommand(&page, cmd, "##", connection, shared)
	}
	return strings.TrimSuffix(page.String(), "\n")
}

func connectionTable(connection *pflag.FlagSet) string {
	var rows strings.Builder
	var ofKubectl []string
	connection.VisitAll(func(f *pflag.Flag) {
		if slices.Contains(explainedFlags, f.Name) {
			rows.WriteString(flagRow(f))
		} else {
			ofKubectl = append(ofKubectl, "`"+flagName(f)+"`")
		}
	})
	return flagTableHeader + rows.String() + "| " + strings.Join(ofKubectl, ", ") + " | see `kubectl options` |\n\n"
}

// sharedFlags returns the rows that several commands have, by flag name. A name with several meanings gets the most frequent one.
func sharedFlags(root *cobra.Command, connection *pflag.FlagSet) map[string]string {
	shared := map[string]string{}
	uses := map[string]int{}
	for pending := subcommands(root); len(pending) > 0; pending = pending[1:] {
		if children := subcommands(pending[0]); len(children) > 0 {
			pending = append(pending, children...)
			continue
		}
		own, _ := splitFlags(pending[0], connection)
		for _, f := range own {
			text := flagRow(f)
			uses[text]++
			if uses[text] > max(1, uses[shared[f.Name]]) {
				shared[f.Name] = text
			}
		}
	}
	return shared
}

// subcommands returns the commands and help topics that the help of cmd lists.
func subcommands(cmd *cobra.Command) []*cobra.Command {
	return slices.DeleteFunc(slices.Clone(cmd.Commands()), func(sub *cobra.Command) bool { return sub.Hidden })
}

func writeCommand(page *strings.Builder, cmd *cobra.Command, heading string, connection *pflag.FlagSet, shared map[string]string) {
	fmt.Fprintf(page, "%s %s\n\n", heading, cmd.CommandPath())
	children := subcommands(cmd)
	runs := cmd.Runnable() && len(children) == 0
	if runs {
		fmt.Fprintf(page, "`%s`\n\n", strings.TrimSuffix(cmd.UseLine(), " [flags]"))
	}
	// A long help that starts with the command's name restates the summary.
	if !strings.HasPrefix(strings.ToLower(cmd.Long), cmd.Name()+" ") {
		page.WriteString(markdown(cmd.Short) + ".\n\n")
	}
	page.WriteString(description(strings.TrimPrefix(cmd.Long, cmd.Parent().Long)))
	if len(cmd.Aliases) > 0 {
		fmt.Fprintf(page, "Aliases: `%s`.\n\n", strings.Join(cmd.Aliases, "`, `"))
	}
	for _, child := range children {
		writeCommand(page, child, "###", connection, shared)
	}
	if !runs {
		return // a group's examples and flags are repeated by its commands
	}
	// An example without a flag only restates the usage.
	if first, _, _ := strings.Cut(cmd.Example, "\n\n"); strings.Contains(first, " -") {
		fmt.Fprintf(page, "```sh\n%s\n```\n\n", exampleIndent.ReplaceAllString(first, ""))
	}
	own, lacks := splitFlags(cmd, connection)
	rows := map[string]string{}
	var names []string
	for _, f := range own {
		if text := flagRow(f); text == shared[f.Name] {
			names = append(names, "`--"+f.Name+"`")
		} else {
			rows[f.Name] = text
		}
	}
	page.WriteString(flagTable(rows))
	if len(names) > 0 {
		fmt.Fprintf(page, "[Shared flags](#shared-flags): %s.\n\n", strings.Join(names, ", "))
	}
	page.WriteString(lacks)
}

// splitFlags returns the flags to list for cmd, and a sentence about the connection flags that it lacks, if any.
func splitFlags(cmd *cobra.Command, connection *pflag.FlagSet) (own []*pflag.Flag, lacks string) {
	all := pflag.NewFlagSet("", pflag.ContinueOnError)
	all.AddFlagSet(cmd.LocalFlags())
	all.AddFlagSet(cmd.InheritedFlags())
	var missing []string
	shared := map[string]bool{}
	connection.VisitAll(func(f *pflag.Flag) {
		if same := all.Lookup(f.Name); same != nil && same.Usage == f.Usage {
			shared[f.Name] = true
		} else if same == nil {
			missing = append(missing, "`--"+f.Name+"`")
		}
	})
	all.VisitAll(func(f *pflag.Flag) {
		if !f.Hidden && (!shared[f.Name] || !shared["kubeconfig"]) {
			own = append(own, f)
		}
	})
	if !shared["kubeconfig"] {
		lacks = "It takes no connection flags.\n\n"
	} else if len(missing) > 0 {
		lacks = "It takes no " + strings.Join(missing, " or ") + ".\n\n"
	}
	return own, lacks
}

const flagTableHeader = "| Flag | Meaning |\n|---|---|\n"

func flagTable(rows map[string]string) string {
	if len(rows) == 0 {
		return ""
	}
	var table strings.Builder
	for _, name := range slices.Sorted(maps.Keys(rows)) {
		table.WriteString(rows[name])
	}
	return flagTableHeader + table.String() + "\n"
}

func flagName(f *pflag.Flag) string {
	if f.Shorthand == "" {
		return "--" + f.Name
	}
	return "-" + f.Shorthand + ", --" + f.Name
}

func flagRow(f *pflag.Flag) string {
	argument, usage := pflag.UnquoteUsage(f)
	name := flagName(f)
	switch {
	case argument != "" && f.NoOptDefVal != "":
		name += "[=" + argument + "]"
	case argument != "":
		name += " " + argument
	}
	if !slices.Contains([]string{"", "false", "0", "0s", "[]"}, f.DefValue) {
		usage += " (default: `" + f.DefValue + "`)"
	}
	return fmt.Sprintf("| %#q | %s |\n", cell(name), cell(markdown(oneLine(usage))))
}

var (
	exampleIndent = regexp.MustCompile(`(?m)^ {2}`)
	indentedLine  = regexp.MustCompile(`(?m)^[ \t]`)
	// A flag becomes code, so that no renderer turns its hyphens into a dash.
	flagOrMarkup = regexp.MustCompile("`[^`]*`|--[a-z][a-z-]*|[*<\\[\\\\]")
)

// description renders a command's long help. A paragraph with indented lines keeps its layout.
func description(help string) string {
	var text strings.Builder
	for paragraph := range strings.SplitSeq(strings.TrimSpace(help), "\n\n") {
		if indentedLine.MatchString(paragraph) {
			text.WriteString("```text\n" + paragraph + "\n```\n\n")
		} else if paragraph != "" {
			text.WriteString(markdown(paragraph) + "\n\n")
		}
	}
	return text.String()
}

// markdown escapes plain text, and keeps its code spans.
func markdown(text string) string {
	return flagOrMarkup.ReplaceAllStringFunc(text, func(match string) string {
		switch match[0] {
		case '`':
			return match
		case '-':
			return "`" + match + "`"
		case '<':
			return "&lt;"
		}
		return `\` + match
	})
}
