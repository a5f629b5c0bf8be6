package cluster

import (
	"errors"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/manager/status"
)

// inherit fills in the flags of a new environment from the oldest source, unless --repo is given.
func (f *sourceFlags) inherit(cmd *cobra.Command, a *cli.App) error {
	if f.repo != "" {
		return nil
	}
	if f.environment == "" {
		return errors.New("pass --repo URL to add a repository, or --env NAME to add an environment of the current one")
	}
	var sources []status.Source
	if err := a.Get(cmd.Context(), "/v1/sources", nil, &sources); err != nil {
		return err
	}
	if len(sources) == 0 || slices.ContainsFunc(sources, func(s status.Source) bool { return s.URL != sources[0].URL }) {
		return errors.New("the cluster does not watch exactly one repository; pass --repo URL")
	}
	from := slices.MinFunc(sources, func(a, b status.Source) int { return a.Created.Compare(b.Created) })
	f.repo = from.URL
	if from.Credential {
		f.credentialFrom = from.ID
	}
	if !cmd.Flags().Changed("branch") {
		f.branch = from.Branch
	}
	if !cmd.Flags().Changed("path") {
		f.path = from.Path
	}
	if f.poll == 0 {
		f.poll, _ = time.ParseDuration(from.Poll) // empty means the default
	}
	return nil
}
