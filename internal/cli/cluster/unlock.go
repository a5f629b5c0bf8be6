package cluster

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/textfile"
)

// maxSecret bounds a key that is typed or read from standard input.
const maxSecret = 4096

// readKey reads a key: without echo from a terminal, else all of standard input.
func readKey(a *cli.App, prompt string) (string, error) {
	if file, ok := a.Stdin.(*os.File); ok && cli.IsTerminal(file) {
		typed, err := a.PromptHidden(file, prompt)
		if err != nil {
			return "", fmt.Errorf("read key: %w", err)
		}
		return strings.TrimSpace(string(typed)), nil
	}
	data, err := cli.ReadSecret(a, prompt)
	switch {
	case err != nil:
		return "", fmt.Errorf("read key: %w", err)
	case len(data) > maxSecret:
		return "", fmt.Errorf("read key: key is longer than %d bytes", maxSecret)
	}
	text, err := textfile.Decode(data)
	if err != nil {
		return "", fmt.Errorf("read key: %w", err)
	}
	return strings.TrimSpace(string(text)), nil
}

func unlockCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "unlock", Short: "Unlock this manager after a daemon restart", Args: cobra.NoArgs,
		Long: "Unlock this manager after a daemon restart. With autolock enabled, a manager stays inactive until it\n" +
			"receives the unlock key. The command reads the key from standard input or prompts you for it.\n\n" +
			"You do not need to enter the key when `gitswarm cluster upgrade` restarts the daemon.",
		Example: "  gitswarm cluster unlock\n  gitswarm cluster unlock < key",
		RunE: func(cmd *cobra.Command, _ []string) error {
			client, err := a.Client()
			if err != nil {
				return err
			}
			key, err := readKey(a, "unlock key")
			if err != nil {
				return err
			}
			if key == "" {
				return errors.New("unlock: a key is required (run `gitswarm cluster unlock-key` on an unlocked manager to show it)")
			}
			var done control.Done
			if err := client.Post(cmd.Context(), "/v1/machine/unlock", map[string]any{"key": key}, &done); err != nil {
				return err
			}
			return a.ShowDone(done)
		},
	})
}

func unlockKeyCommand(a *cli.App) *cobra.Command {
	var rotate, quiet bool
	cmd := &cobra.Command{
		Use: "unlock-key", Short: "Show or rotate the managers' unlock key", Args: cobra.NoArgs,
		Long: "Show the key that unlocks managers when autolock is enabled. To replace the key, pass --rotate. If a\n" +
			"manager is down during the rotation, you may still need the old key to unlock that manager.",
		Example: "  gitswarm cluster unlock-key\n  gitswarm cluster unlock-key --rotate",
		RunE: func(cmd *cobra.Command, _ []string) error {
			var key control.UnlockKey
			if err := a.Post(cmd.Context(), "/v1/cluster/unlock-key", map[string]any{"rotate": rotate}, &key); err != nil {
				return err
			}
			if key.Key == "" {
				return errors.New("autolock is off, so there is no unlock key (to enable it, run `gitswarm cluster set --autolock=true`)")
			}
			return a.Show(key, func(bool) {
				fmt.Fprintln(a.Stdout, key.Key)
				if !quiet {
					fmt.Fprintln(a.Stderr, keepKey)
				}
			})
		},
	}
	cmd.Flags().BoolVar(&rotate, "rotate", false, "generate a new unlock key")
	cmd.Flags().BoolVarP(&quiet, "quiet", "q", false, "print only the key")
	return a.ListFlags(cmd)
}

// keepKey is said wherever an unlock key is shown.
const keepKey = "store this key outside the managers; a restarted manager stays locked without it → gitswarm cluster unlock"
