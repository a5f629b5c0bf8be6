package release

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
)

type promoteOptions struct {
	options
	from, to, fromContext string
	noDigest              bool
}

// ExtendPromote adds promotion between environments to root's promote command, which by itself
// promotes canaries. It is separate because gitswarm-client does not contain the Compose loader.
func ExtendPromote(a *cli.App, root *cobra.Command) {
	cmd, _, _ := root.Find([]string{"promote"}) // always registered
	o := promoteOptions{options: options{remote: "origin"}}
	flags := cmd.Flags()
	flags.StringVar(&o.from, "from", "", "environment whose images to promote")
	flags.StringVar(&o.to, "to", "", "environment that gets the images")
	flags.StringVar(&o.fromContext, "from-context", "", "context of the cluster that runs --from (default: the same cluster)")
	flags.StringVar(&o.url, "repo", "", "URL to push to (default: the repository that --to deploys)")
	flags.StringVar(&o.branch, "branch", "", "branch to change (default: the one that --to deploys)")
	flags.BoolVar(&o.noDigest, "no-digest", false, "copy the image references as they are written, without adding digests")
	o.addPublishFlags(cmd)
	cmd.MarkFlagsRequiredTogether("from", "to")
	cmd.MarkFlagsMutuallyExclusive("from", "env")
	cmd.MarkFlagsMutuallyExclusive("dry-run", "wait")

	canary, unset := cmd.RunE, o
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch {
		case o == unset && !flags.Changed("from"):
			return canary(cmd, args)
		case o.from == "" || o.to == "":
			return errors.New("name both environments: gitswarm promote STACK --from staging --to production")
		case strings.EqualFold(o.from, o.to) && o.fromContext == "":
			return errors.New("--from and --to must be different environments")
		case a.Output != "" && a.Output != "json" && a.Output != "yaml":
			return fmt.Errorf("unknown output format %q: use json or yaml", a.Output)
		}
		o.wait.Wait, _ = flags.GetBool("wait") // both are flags of the canary command
		o.wait.Timeout, _ = flags.GetDuration("timeout")
		err := promote(cmd.Context(), a, o, args)
		return cmp.Or(cmd.Context().Err(), err)
	}
}
