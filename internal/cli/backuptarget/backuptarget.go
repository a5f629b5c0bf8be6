// Package backuptarget implements `gitswarm backup target`, which manages the S3 locations that
// hold off-site backups.
package backuptarget

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/swarm"
)

const route = "/v1/backup-targets"

// Command returns the `gitswarm backup target` command.
func Command(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "target", Short: "Manage S3 storage for encrypted off-site backups",
		Long: "A backup target is a location in S3-compatible storage. Volume backups, the cluster's own state and\n" +
			"its built and pushed images are encrypted with age and uploaded there, so that the bucket and one key can\n" +
			"bring back everything.",
		Example: "  gitswarm backup target add offsite s3://backups/production --endpoint https://s3.example.org\n  gitswarm backup target ls",
	}
	cmd.AddCommand(addCommand(a), setCommand(a), listCommand(a), keyCommand(a), removeCommand(a))
	return cmd
}

// targetFlags are the flags of add and set.
type targetFlags struct {
	BucketFlags
	isDefault, readOnly, takeOver bool
	pulledImages                  bool
	stateInterval                 string
}

func (f *targetFlags) register(cmd *cobra.Command) {
	f.Register(cmd)
	cmd.Flags().BoolVar(&f.isDefault, "default", false, "use it for services that name no target; the first target is the default")
	cmd.Flags().BoolVar(&f.readOnly, "read-only", false, "only restore from it; never write or delete")
	cmd.Flags().BoolVar(&f.takeOver, "take-over", false, "write to a location that belongs to another cluster, or to a restored copy of this one; that cluster then stops writing there")
	cmd.Flags().BoolVar(&f.pulledImages, "pulled-images", false, "also keep the images that come from registries, so that a restore needs no registry")
	cmd.Flags().StringVar(&f.stateInterval, "state-interval", "", "`duration` between backups of the cluster's state (default 1h)")
}

func (f *targetFlags) request(cmd *cobra.Command, name string) (control.BackupTargetRequest, error) {
	authority, err := cli.ReadSmallFile(f.caFile)
	return control.BackupTargetRequest{
		Name: name, Authority: authority, StateInterval: f.stateInterval, TakeOver: f.takeOver,
		Endpoint: ifChanged(cmd, "endpoint", f.endpoint), Region: ifChanged(cmd, "region", f.region),
		Default: ifChanged(cmd, "default", f.isDefault), ReadOnly: ifChanged(cmd, "read-only", f.readOnly),
		PulledImages: ifChanged(cmd, "pulled-images", f.pulledImages),
	}, err
}

func ifChanged[T any](cmd *cobra.Command, flag string, value T) *T {
	if !cmd.Flags().Changed(flag) {
		return nil
	}
	return &value
}

func addCommand(a *cli.App) *cobra.Command {
	var flags targetFlags
	var keyFile string
	cmd := &cobra.Command{
		Use: "add NAME s3://BUCKET/PREFIX", Short: "Add a backup target", Args: cobra.ExactArgs(2),
		Long: "Add a backup target, after verifying that the cluster can write, read and delete there. The bucket must\n" +
			"exist. Backups that are already there become available for restores.\n\n" +
			"The credentials come from --credentials-file, from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or from\n" +
			"standard input. The cluster stores them encrypted.\n\n" +
			"Unless you pass --key-file, the command generates the key that decrypts the backups and prints it.",
		Example: "  gitswarm backup target add offsite s3://backups/production --endpoint https://s3.example.org\n" +
			"  gitswarm backup target add production s3://backups/production --key-file backup.key --read-only",
		RunE: func(cmd *cobra.Command, args []string) error {
			request, err := flags.request(cmd, args[0])
			if err != nil {
				return err
			}
			request.URL = cmp.Or(args[1], "s3://") // an empty URL would update the target
			if request.Key, err = cli.ReadSmallFile(keyFile); err != nil {
				return err
			}
			if keyFile != "" {
				if request.Key, err = FindKey(keyFile, request.Key); err != nil {
					return err
				}
			}
			if request.AccessKey, request.SecretKey, err = flags.credentials(a); err != nil {
				return err
			}
			return send(a, cmd, request)
		},
	}
	flags.register(cmd)
	cmd.Flags().StringVar(&keyFile, "key-file", "", "use the age key in this file instead of generating one")
	return a.ListFlags(cmd)
}

func setCommand(a *cli.App) *cobra.Command {
	var flags targetFlags
	cmd := &cobra.Command{
		Use: "set NAME", Short: "Change a backup target's credentials or settings", Args: cobra.ExactArgs(1),
		Long: "Change a backup target. New connection settings are verified first. The credentials change only if you\n" +
			"pass --credentials-file. The bucket, the prefix and the key cannot be changed.",
		Example: "  gitswarm backup target set offsite --credentials-file s3.env\n  gitswarm backup target set offsite --default",
		RunE: func(cmd *cobra.Command, args []string) error {
			request, err := flags.request(cmd, args[0])
			if err == nil && flags.credentialsFile != "" {
				request.AccessKey, request.SecretKey, err = flags.credentials(a)
			}
			if err != nil {
				return err
			}
			if reflect.DeepEqual(request, control.BackupTargetRequest{Name: args[0]}) {
				return errors.New("nothing to set; see `gitswarm backup target set --help`")
			}
			return send(a, cmd, request)
		},
	}
	flags.register(cmd)
	return a.ListFlags(cmd)
}

func send(a *cli.App, cmd *cobra.Command, request control.BackupTargetRequest) error {
	var response control.BackupTargetResponse
	if err := a.Post(cmd.Context(), route, request, &response); err != nil {
		return err
	}
	return a.Show(response, func(bool) {
		fmt.Fprintln(a.Stdout, response.Text)
		if response.Key != "" {
			fmt.Fprintf(a.Stdout, "\n%s\n\n%s\n", response.Key,
				a.Paint.Bold("Store this key outside the cluster, for example in a password manager: if the cluster is lost, nothing else can decrypt the backups."))
		}
	})
}

func listCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "ls", Short: "List backup targets", Example: "  gitswarm backup target ls", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			targets := []control.BackupTarget{}
			return a.List(cmd, route, &targets, func(bool) {
				table := a.Table("NAME", "LOCATION", "ENDPOINT", "BACKUPS", "SIZE", "STATE BACKUP", "NOTE")
				for _, target := range targets {
					state := "-"
					if target.StateBackup != nil {
						state = cli.Ago(time.Now(), *target.StateBackup)
					}
					table.Add(target.Name, target.URL, cmp.Or(target.Endpoint, "Amazon S3"), strconv.Itoa(target.Backups), bytesize.Text(target.Size), state, cli.OrDash(note(target)))
				}
				table.Write(a.Stdout)
			})
		},
	})
}

func note(target control.BackupTarget) string {
	var notes []string
	if target.ReadOnly {
		notes = append(notes, "read-only")
	} else if target.Default {
		notes = append(notes, "default")
	}
	if target.PulledImages {
		notes = append(notes, "keeps pulled images")
	}
	if target.Pending > 0 {
		notes = append(notes, cli.Plural(target.Pending, "backup")+" not uploaded yet")
	}
	if target.Problem != "" {
		notes = append(notes, target.Problem)
	}
	return strings.Join(notes, "; ")
}

func keyCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "key NAME", Short: "Print the key that decrypts a target's backups", Args: cobra.ExactArgs(1),
		Example: "  gitswarm backup target key offsite > backup.key",
		RunE:    func(cmd *cobra.Command, args []string) error { return printKey(a, cmd, args[0]) },
	})
}

// ClusterKeyCommand returns the command that prints the key of the backups on nodes.
func ClusterKeyCommand(a *cli.App) *cobra.Command {
	return a.ListFlags(&cobra.Command{
		Use: "key", Short: "Print the key that decrypts the backups on nodes", Args: cobra.NoArgs,
		Long: "Print the key that decrypts the backups on nodes: those of volumes, and that of the cluster's state.\n" +
			"It never changes. Store it outside the cluster, because you need it if all managers are lost. The nodes\n" +
			"delete their spare keys once you have run this command.\n\n" +
			"Anyone who has the key and a backup of the state can control the cluster.",
		Example: "  gitswarm backup key > backup.key",
		RunE:    func(cmd *cobra.Command, _ []string) error { return printKey(a, cmd, swarm.NoBackupTarget) },
	})
}

func printKey(a *cli.App, cmd *cobra.Command, target string) error {
	var key control.BackupKey
	if err := a.Call(cmd.Context(), http.MethodPost, route+"/"+url.PathEscape(target)+"/key", nil, nil, "", &key); err != nil {
		return err
	}
	return a.Show(key, func(bool) { fmt.Fprintln(a.Stdout, key.Key) })
}

func removeCommand(a *cli.App) *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use: "rm NAME", Short: "Remove a backup target; its backups remain in the bucket", Args: cobra.ExactArgs(1),
		Long: "Remove a backup target, its credentials and its key from the cluster. Nothing is deleted from the bucket.\n" +
			"To use the backups again, add the target with --key-file.",
		Example: "  gitswarm backup target rm offsite --force",
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.CallAndShow(a, cmd, http.MethodDelete, route+"/"+url.PathEscape(args[0]), url.Values{"force": {strconv.FormatBool(force)}})
		},
	}
	cmd.Flags().BoolVarP(&force, "force", "f", false, "remove it even if it holds backups")
	return a.ListFlags(cmd)
}
