package cli

import (
	"strings"

	"github.com/spf13/cobra"
)

func setCommand() *cobra.Command {
	f, out := &rolloutFlags{}, &output{}
	cmd := &cobra.Command{
		Use: "image POOL IMAGE|CONTAINER=IMAGE...", Short: "Roll a pool's workers out to another image",
		Long: `Without CONTAINER, the image is that of the template's only container, or of the one named app.
Each old worker finishes its jobs before it is replaced.`,
		Example: `  # Change the image, and wait for the rollout
  workpulling set image packers registry.example.com/packer:1.4.2
  workpulling rollout status packers

  workpulling set image packers app=registry.example.com/packer:1.4.2 proxy=envoy:1.35`,
		Args:              usageArgs(cobra.MinimumNArgs(2)),
		ValidArgsFunction: completeFirst(f.poolNames),
	}
	f.cluster.add(cmd)
	out.add(cmd)
	dryRun := cmd.Flags().Bool("dry-run", false, "let the API server check the change, and store nothing")
	cmd.Flags().String("data", "", "")
	must(cmd.Flags().MarkHidden("data"))
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if cmd.Flags().Changed("data") {
			return usagef("a standalone run starts commands, not images; change the app, and restart the run")
		}
		pool, err := poolName(args[0])
		if err != nil {
			return err
		}
		images, err := parseImages(args[1:])
		if err != nil {
			return err
		}
		c, err := f.connect()
		if err != nil {
			return err
		}
		change, err := c.SetImages(cmd.Context(), pool, images, *dryRun)
		if *dryRun {
			change.Did += " (dry run)"
		}
		return out.change(cmd, change, err)
	}
	return group(&cobra.Command{Use: "set", Short: "Change a pool's image"}, cmd)
}

// parseImages returns the images by container. An image without a container has the key "".
func parseImages(args []string) (map[string]string, error) {
	images := map[string]string{}
	for _, arg := range args {
		container, image, named := strings.Cut(arg, "=")
		if !named {
			container, image = "", arg
		}
		if image == "" || strings.ContainsAny(image, " \t\r\n=") || images[container] != "" || container == "" && len(args) > 1 {
			return nil, usagef("%q: write one IMAGE, or CONTAINER=IMAGE once for each container", arg)
		}
		images[container] = image
	}
	return images, nil
}
