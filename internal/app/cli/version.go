package cli

import (
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"
)

// sourceVersion is the version of this tree. The charts and the SDKs repeat it.
const sourceVersion = "0.9.0"

// pseudoVersion matches the time and commit in the version that Go gives to a commit without a tag.
var pseudoVersion = regexp.MustCompile(`\d{14}-([0-9a-f]{12})`)

func versionCommand(version string) *cobra.Command {
	return &cobra.Command{
		Use:     "version",
		Short:   "Print the version",
		Example: "  workpulling version",
		Args:    usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return printVersion(cmd, version)
		},
	}
}

// addVersionFlag makes --version print what the command does.
func addVersionFlag(root *cobra.Command, version string) {
	wanted, help := root.Flags().Bool("version", false, "print the version"), root.RunE
	root.RunE = func(cmd *cobra.Command, args []string) error {
		if *wanted {
			return printVersion(cmd, version)
		}
		return help(cmd, args)
	}
}

func printVersion(cmd *cobra.Command, version string) error {
	info, _ := debug.ReadBuildInfo()
	_, err := fmt.Fprintf(cmd.OutOrStdout(), "workpulling %s %s %s/%s\n", versionOf(version, info), runtime.Version(), runtime.GOOS, runtime.GOARCH)
	return err
}

// versionOf returns the linker's version, or the module's, or else sourceVersion with the commit if it is known.
func versionOf(linked string, info *debug.BuildInfo) string {
	if linked != "" {
		return linked
	}
	if info == nil || info.Main.Version == "" || info.Main.Version == "(devel)" {
		return "v" + sourceVersion
	}
	if commit := pseudoVersion.FindStringSubmatch(info.Main.Version); commit != nil {
		return "v" + sourceVersion + "+" + commit[1]
	}
	return info.Main.Version
}
