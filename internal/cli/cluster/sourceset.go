package cluster

import (
	"cmp"
	"errors"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/status"
)

func sourceSetCommand(a *cli.App) *cobra.Command {
	var flags sourceFlags
	var discovery string
	cmd := &cobra.Command{
		Use: "set SOURCE", Short: "Change a source's branch, path, environment or credentials",
		Long: "Change a source's branch, path, environment or credentials, then fetch it and show the result. Settings\n" +
			"that you do not pass keep their values. If the change would remove stacks, gitswarm waits until you\n" +
			"confirm it with `gitswarm approve`.",
		Example: "  gitswarm source set src-5c1d2e3f --branch release\n  gitswarm source set src-5c1d2e3f --git-token-file new-token\n" +
			"  gitswarm source set src-5c1d2e3f --discovery all",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			update, err := flags.update(cmd)
			if err != nil {
				return err
			}
			update.Discovery = discovery
			if update == (control.SourceUpdate{}) {
				return errors.New("source set: nothing to change; pass --branch, --path, --environment, --poll, --discovery or a credential")
			}
			return changeSource(a, cmd, "/v1/sources/"+url.PathEscape(args[0]), update)
		},
	}
	flags.addReach(cmd)
	cmd.Flags().StringVar(&discovery, "discovery", "", "stack discovery mode: all (Compose files in any directory) or first-level (only compose.yaml in direct subdirectories of the path)")
	return a.ListFlags(cmd)
}

// update is what the flags change.
func (f sourceFlags) update(cmd *cobra.Command) (control.SourceUpdate, error) {
	request, err := f.request()
	if err != nil {
		return control.SourceUpdate{}, err
	}
	update := control.SourceUpdate{
		Username: request.Username, Password: request.Password, SSHKey: request.SSHKey, KnownHosts: request.KnownHosts,
		GitHubAppID: request.GitHubAppID, GitHubAppKey: request.GitHubAppKey,
	}
	for flag, set := range map[string]func(){
		"branch":      func() { update.Branch = &request.Branch },
		"path":        func() { update.Path = &request.Path },
		"environment": func() { update.Environment = &request.Environment },
		"poll":        func() { update.PollSeconds = &request.PollSeconds },
	} {
		if cmd.Flags().Changed(flag) {
			set()
		}
	}
	return update, nil
}

func changeSource(a *cli.App, cmd *cobra.Command, path string, update control.SourceUpdate) error {
	var before, source status.Source
	if err := change(cmd.Context(), a, path, update, &before, &source); err != nil {
		return err
	}
	return cmp.Or(a.Show(source, func(bool) { writeSettings(a, cmd.Flags(), before, source) }), syncError(source))
}
