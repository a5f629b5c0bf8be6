// Package release implements `gitswarm release`, which commits new images to the repository that a
// cluster deploys from. It changes only git. It asks the cluster for stored variables if it can,
// and needs it for --wait.
package release

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/imageedit"
	"github.com/gitswarm/gitswarm/swarm"
)

type options struct {
	url, remote, branch, path, environment string
	message, forge                         string
	pullRequest, allowShared, dryRun       bool
	downgrade                              bool
	wait                                   cli.WaitFlags
}

// Command returns the `gitswarm release` command.
func Command(a *cli.App) *cobra.Command {
	var o options
	cmd := &cobra.Command{
		Use: "release STACK/SERVICE=IMAGE…", Short: "Commit and push a new image for a service", Args: cobra.MinimumNArgs(1),
		Long: "Change the images of services in git, and push the change as one commit or open a pull request. The\n" +
			"command edits the place where the image is written, such as a Compose file, an env file or\n" +
			"gitswarm.yaml, and keeps comments and formatting.\n\n" +
			"It runs git with your credentials and signing key, on top of the remote branch. Your files, index and\n" +
			"local branches stay as they are. If someone else pushes first, it tries again. If the branch already has\n" +
			"the images, it commits nothing. If it has a newer version of one, the exit code is 5.\n\n" +
			"It fails if a stored variable overrides the image, or if one could and the cluster cannot be asked.\n" +
			"With --wait, the exit code is the rollout's result, as for `gitswarm status --wait`; 0 means that the\n" +
			"images run.",
		Example: "  gitswarm release shop/web=registry.example.com/web:1.5 --wait\n" +
			"  gitswarm release shop/web=registry.example.com/web:1.5 --env production --pull-request",
		RunE: func(cmd *cobra.Command, args []string) error {
			targets, err := parseTargets(args)
			if err != nil {
				return err
			}
			if o.dryRun && o.wait.Wait {
				return errors.New("--dry-run and --wait are mutually exclusive")
			}
			err = (&release{options: o, app: a, targets: targets}).run(cmd.Context())
			return cmp.Or(cmd.Context().Err(), err)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&o.url, "repo", "", "URL of the git repository (default: the remote of the current directory)")
	flags.StringVar(&o.remote, "remote", "origin", "name of the git remote")
	flags.StringVar(&o.branch, "branch", "", "branch that the cluster deploys (default: the remote's HEAD)")
	flags.StringVar(&o.path, "path", "", "directory within the repository, if the source has one")
	flags.StringVar(&o.environment, "environment", "", "environment to change, as defined in gitswarm.yaml")
	flags.BoolVar(&o.downgrade, "downgrade", false, "replace an image even if the branch has a newer version")
	o.addPublishFlags(cmd)
	o.wait.Add(cmd)
	cmd.MarkFlagsMutuallyExclusive("repo", "remote")
	return a.OutputFlag(cmd, "json", "yaml")
}

// addPublishFlags adds the flags that release and promote share.
func (o *options) addPublishFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVarP(&o.message, "message", "m", "", "commit message (default: lists the images)")
	flags.BoolVar(&o.pullRequest, "pull-request", false, "open or update a pull request, with the API token in "+tokenVariable)
	flags.StringVar(&o.forge, "forge", "", "github, gitlab, gitea or forgejo (default: from gitswarm.yaml or the host name)")
	flags.BoolVar(&o.allowShared, "allow-shared", false, "allow the edit to change services that are not listed, in any stack or environment")
	flags.BoolVar(&o.dryRun, "dry-run", false, "show what would change, and push nothing")
}

// parseTargets returns the targets in a canonical order.
func parseTargets(args []string) (targets []imageedit.Target, err error) {
	seen := map[string]bool{}
	for _, arg := range slices.Compact(slices.Sorted(slices.Values(args))) {
		id, image, _ := strings.Cut(arg, "=")
		stack, service, _ := strings.Cut(id, "/")
		if stack == "" || service == "" || image == "" {
			return nil, fmt.Errorf("invalid argument %q; use STACK/SERVICE=IMAGE, such as shop/web=registry.example.com/web:1.5", arg)
		}
		if seen[id] {
			return nil, fmt.Errorf("%s is listed with two images; remove one", id)
		}
		seen[id] = true
		targets = append(targets, imageedit.Target{Stack: swarm.StackName(stack), Service: service, Image: image})
	}
	return targets, nil
}
