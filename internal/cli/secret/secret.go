// Package secret implements `gitswarm secret`: encrypted files, their keys, and external secrets.
package secret

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
)

// Command returns the `gitswarm secret` command.
func Command(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "secret", Short: "Manage encrypted secrets in git and external secrets",
		Long: "Manage secrets. To keep a secret in git, encrypt the file with `gitswarm secret encrypt`, SOPS or age.\n" +
			"gitswarm decrypts the file automatically wherever a Compose file refers to it.\n\n" +
			"To keep a secret or config out of git, declare it with `external: true` and store its value in the\n" +
			"cluster with `gitswarm secret set`.",
		Example: "  gitswarm secret encrypt shop/app.env\n  gitswarm secret set db_password < password.txt\n  gitswarm secret ls",
	}
	cmd.AddCommand(encryptCommand(a), editCommand(a), publicKeyCommand(a))
	cmd.AddCommand(secretRecipientCommand(a), secretRotateCommand(a), secretSetCommand(a), secretListCommand(a), secretRemoveCommand(a), secretRefreshCommand(a))
	return cmd
}

func secretRecipientCommand(a *cli.App) *cobra.Command {
	var environment string
	cmd := &cobra.Command{
		Use: "recipient", Short: "Print the age public key for encrypting secrets in git", Args: cobra.NoArgs,
		Long: "Print the cluster's age public key, which you use to encrypt files in git, and a snippet for the\n" +
			"repository's .sops.yaml. Only the key is written to standard output. Encrypt each file for your own key\n" +
			"as well, or you will not be able to edit the files.\n\n" +
			"The cluster's key can decrypt files from any source (git repository). An environment's key is more\n" +
			"restricted: it can decrypt only files from the sources of that environment.",
		Example: "  gitswarm secret recipient\n  gitswarm secret recipient --env production\n  sops encrypt --age $(gitswarm secret recipient),$MY_KEY secrets.yaml > secrets.enc.yaml\n" +
			"  age -r $(gitswarm secret recipient) password.txt > password.txt.age",
		RunE: func(cmd *cobra.Command, _ []string) error { return showRecipients(a, cmd, http.MethodGet, environment) },
	}
	environmentFlag(cmd, &environment)
	return a.ListFlags(cmd)
}

func environmentFlag(cmd *cobra.Command, environment *string) {
	cmd.Flags().StringVar(environment, "environment", "", "use the key that is restricted to sources of this environment")
}

func secretRotateCommand(a *cli.App) *cobra.Command {
	var environment string
	cmd := &cobra.Command{
		Use: "rotate-key", Short: "Rotate the encryption key for secrets in git", Args: cobra.NoArgs,
		Long: "Generate a new age key for secrets in git. Old keys can still decrypt existing files, and the command\n" +
			"lists the files that depend on them. Add the new key with `gitswarm secret encrypt FILE --recipient KEY`.\n\n" +
			"gitswarm deletes an old key once no file needs it, but no earlier than 7 days after the rotation.",
		Example: "  gitswarm secret rotate-key",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return showRecipients(a, cmd, http.MethodPost, environment)
		},
	}
	environmentFlag(cmd, &environment)
	return a.ListFlags(cmd)
}

// showRecipients prints the age public keys of the given environment, or of the cluster if no
// environment is given. If the method is POST, it generates a new key first.
func showRecipients(a *cli.App, cmd *cobra.Command, method, environment string) error {
	var keys []control.Recipient
	query := url.Values{}
	if environment != "" {
		query.Set("environment", environment)
	}
	if err := a.Call(cmd.Context(), method, "/v1/recipients", query, nil, "", &keys); err != nil {
		return err
	}
	return a.Show(keys, func(bool) {
		if len(keys) == 0 {
			return
		}
		fmt.Fprintln(a.Stdout, keys[0].Recipient)
		switch environment {
		case "":
			fmt.Fprintf(a.Stderr, "\nAdd this to .sops.yaml in the repository root:\n\ncreation_rules:\n  - age: %s\n\nAppend a comma and your own public key so that you can edit the files later.\n", keys[0].Recipient)
		case previews:
			fmt.Fprintln(a.Stderr, previewsWarning)
		default: // a rule for all files would give this environment the secrets of the others
			fmt.Fprintf(a.Stderr, "\nEncrypt this environment's files with `gitswarm secret encrypt FILE --env %s`.\n", environment)
		}
		for _, old := range keys[1:] {
			fmt.Fprintf(a.Stderr, "\n%s\n", describeOldKey(old, keys[0].Recipient))
		}
	})
}

func describeOldKey(old control.Recipient, current string) string {
	if len(old.Files) == 0 {
		return "No files need the old key " + old.Recipient + "; it will be deleted automatically."
	}
	return "These files still need the old key " + old.Recipient + ". Update .sops.yaml if you have one, and run `gitswarm secret encrypt FILE --recipient " + current + "` for each:\n  " +
		strings.Join(old.Files, "\n  ")
}

func secretSetCommand(a *cli.App) *cobra.Command {
	var config bool
	cmd := &cobra.Command{
		Use: "set NAME", Short: "Create or update an external secret or config", Args: cobra.ExactArgs(1),
		Long: "Create or update a secret or config that Compose files declare with `external: true`. The command reads\n" +
			"the value verbatim from standard input, or prompts for it on a terminal. Services that use the value\n" +
			"then get a rolling update, one replica at a time.",
		Example: "  gitswarm secret set db_password < password.txt\n  openssl rand -hex 32 | gitswarm secret set session_key\n  gitswarm secret set --config nginx.conf < nginx.conf",
		RunE: func(cmd *cobra.Command, args []string) error {
			request := control.SecretRequest{Name: args[0], Kind: secretKind(config)}
			var err error
			if request.Content, err = cli.ReadSecret(a, args[0]); err != nil {
				return err
			}
			return cli.PostAndShow(a, cmd, "/v1/secrets", request)
		},
	}
	cmd.Flags().BoolVar(&config, "config", false, "store a config instead of a secret")
	return a.ListFlags(cmd)
}

func secretKind(config bool) string {
	if config {
		return "config"
	}
	return "secret"
}

func secretListCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "ls", Short: "List external secrets and configs (values are not shown)", Example: "  gitswarm secret ls", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			secrets := []control.Secret{}
			return a.List(cmd, "/v1/secrets", &secrets, func(bool) {
				list := a.Table("NAME", "KIND", "BYTES", "CHANGED", "BY")
				for _, secret := range secrets {
					list.Add(secret.Name, secret.Kind, fmt.Sprint(secret.Bytes), cli.Ago(time.Now(), secret.Changed), cli.OrDash(secret.By))
				}
				list.Write(a.Stdout)
			})
		},
	})
}

func secretRefreshCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "refresh", Short: "Reload secrets from an external secret store", Args: cobra.NoArgs,
		Long: "Reload secrets from an external secret store, such as Vault, by running the `secret_command` in the\n" +
			"managers' configuration. Services that use a changed secret get a rolling update, one replica at a time.\n\n" +
			"gitswarm also reloads these secrets automatically every hour.",
		Example: "  gitswarm secret refresh",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.CallAndShow(a, cmd, http.MethodPost, "/v1/secrets/refresh", nil)
		},
	})
}

func secretRemoveCommand(a *cli.App) *cobra.Command {
	var config bool
	cmd := &cobra.Command{
		Use: "rm NAME", Short: "Delete an external secret or config", Args: cobra.ExactArgs(1),
		Long:    "Delete an external secret or config. Running services keep the value until a commit changes them.",
		Example: "  gitswarm secret rm db_password\n  gitswarm secret rm --config nginx.conf",
		RunE: func(cmd *cobra.Command, args []string) error {
			path := "/v1/secrets/" + secretKind(config) + "/" + url.PathEscape(args[0])
			return cli.CallAndShow(a, cmd, http.MethodDelete, path, nil)
		},
	}
	cmd.Flags().BoolVar(&config, "config", false, "delete a config instead of a secret")
	return a.ListFlags(cmd)
}
