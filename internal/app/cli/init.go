package cli

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/workpulling/workpulling/internal/app/cli/scaffold"
	"github.com/workpulling/workpulling/internal/app/standalone"
	"github.com/workpulling/workpulling/internal/app/terminal"
	"github.com/workpulling/workpulling/internal/base/shell"
)

// maxFlowName is the limit of the CRDs on the names of flows and pools.
const maxFlowName = 40

var notInName = regexp.MustCompile(`[^a-z0-9]+`)

func initCommand() *cobra.Command {
	var project scaffold.Project
	languages := strings.Join(scaffold.Languages, ", ")
	cmd := &cobra.Command{
		Use:   "init DIR",
		Short: "Write a flow, a pool and a handler to start from",
		Long:  "Init writes a project that runs on this machine and in a cluster. It never overwrites a file.",
		Example: `  workpulling init words
  workpulling init . --name thumbnails --language command`,
		Args: usageArgs(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			dir, err := filepath.Abs(args[0])
			if err != nil {
				return err
			}
			if !cmd.Flags().Changed("name") {
				project.Name = strings.Trim(notInName.ReplaceAllString(strings.ToLower(filepath.Base(dir)), "-"), "-")
			}
			switch {
			case args[0] == "":
				return usagef("the directory's name is empty")
			case !slices.Contains(scaffold.Languages, project.Language):
				return usagef("--language %s: %s are known", project.Language, languages)
			case len(validation.IsDNS1035Label(project.Name)) > 0 || len(project.Name) > maxFlowName:
				return usagef("a flow cannot be named %q; give --name up to %d lower-case letters, digits and hyphens, with a letter first", project.Name, maxFlowName)
			}
			project.Program = cmd.Root().DisplayName()
			names, err := project.Write(dir)
			if err != nil {
				return err
			}
			_, err = fmt.Fprint(cmd.OutOrStdout(), terminal.Text(nextSteps(project, args[0], names)))
			return err
		},
		ValidArgsFunction: cobra.FixedCompletions(nil, cobra.ShellCompDirectiveFilterDirs),
	}
	cmd.Flags().StringVarP(&project.Language, "language", "l", scaffold.Languages[0], "the handler's `kind`: "+languages)
	cmd.Flags().StringVar(&project.Name, "name", "", "the `name` of the flow and the pool (default: the directory's)")
	must(cmd.RegisterFlagCompletionFunc("language", cobra.FixedCompletions(scaffold.Languages, cobra.ShellCompDirectiveNoFileComp)))
	return cmd
}

func nextSteps(project scaffold.Project, dir string, names []string) string {
	if strings.HasPrefix(dir, "-") {
		dir = "./" + dir
	}
	if !plainWord.MatchString(dir) {
		dir = shell.Quote(dir)
	}
	var build string
	if project.Language == "go" {
		build = "  go build -o app .\n"
	}
	return fmt.Sprintf(`Wrote %[1]s. Start the flow:

  cd %[2]s
%[3]s  %[4]s run -f flow.yaml

Then submit a job from a second terminal, in the same directory:

  echo 'one two three' | %[4]s submit %[5]s --wait --data %[6]s

The top of flow.yaml shows how to take it to a cluster.
`, strings.Join(names, ", "), dir, build, project.Program, project.Name, standalone.DefaultData)
}
