package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
)

// leastKey is how long the key of a backup is at least.
const leastKey = 12

// readBackupKey reads a key from a file, or asks for it; twice where a typing
// error would make the backup worthless.
func readBackupKey(a *cli.App, file string, twice bool) (string, error) {
	key, err := cli.ReadSmallFile(file)
	key = strings.TrimSpace(key)
	if err == nil && file == "" {
		key, err = readKey(a, "backup key")
		if err == nil && twice && cli.IsTerminal(a.Stdin) {
			var again string
			if again, err = readKey(a, "repeat the key"); err == nil && again != key {
				err = errors.New("read key: the keys do not match")
			}
		}
	}
	key = withoutComments(key)
	switch {
	case err != nil:
		return "", err
	case len(key) < leastKey || len(key) > maxSecret:
		return "", fmt.Errorf("invalid key: got %d bytes, must be %d to %d (generate one with `openssl rand -base64 32`)", len(key), leastKey, maxSecret)
	}
	return key, nil
}

// withoutComments returns the secret key in an age key file, and any other text unchanged. A state
// backup on a backup target has that line as its passphrase.
func withoutComments(text string) string {
	var lines []string
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			lines = append(lines, line)
		}
	}
	if len(lines) == 1 && strings.HasPrefix(lines[0], "AGE-SECRET-KEY-1") {
		return lines[0]
	}
	return text
}

func backupCommand(a *cli.App) *cobra.Command {
	var keyFile, target string
	var offsite bool
	cmd := &cobra.Command{
		Use: "backup FILE", Short: "Back up the cluster state to an encrypted file or a backup target",
		Args: func(cmd *cobra.Command, args []string) error {
			if offsite = offsite || target != ""; offsite && (len(args) > 0 || keyFile != "") {
				return errors.New("a backup to a target takes neither FILE nor --key-file: it uses the target's key")
			} else if offsite {
				return nil
			}
			return cobra.ExactArgs(1)(cmd, args)
		},
		Long: "Back up the cluster state to an encrypted file, for disaster recovery. The backup contains stacks,\n" +
			"settings, secrets, the key-value store and the certificate authority (CA). It does not contain the data\n" +
			"in volumes, so back those up separately with `gitswarm volume backup`.\n\n" +
			"The command reads the encryption key from --key-file, standard input or a prompt. Anyone who has both\n" +
			"the file and the key can control the cluster, so store them separately.\n\n" +
			"A cluster with a backup target backs up its state there automatically. With --offsite instead of FILE,\n" +
			"the command makes such a backup now.",
		Example: "  gitswarm cluster backup cluster.gsb --key-file key\n  gitswarm cluster restore cluster.gsb --key-file key     # on a new host",
		RunE: func(cmd *cobra.Command, args []string) error {
			if offsite {
				return cli.PostAndShow(a, cmd, "/v1/cluster/state-backups", map[string]string{"target": target})
			}
			client, err := a.Client()
			if err != nil {
				return err
			}
			key, err := readBackupKey(a, keyFile, true)
			if err != nil {
				return err
			}
			data, err := json.Marshal(map[string]string{"key": key})
			if err != nil {
				return fmt.Errorf("encode request: %w", err)
			}
			ctx, stop := cli.CancelOnHangup(cmd.Context())
			defer stop()
			answer, err := client.Send(ctx, http.MethodPost, "/v1/cluster/backup", nil, bytes.NewReader(data),
				http.Header{"Content-Type": {"application/json"}})
			if err != nil {
				return err
			}
			defer answer.Body.Close()
			size, err := writeWhole(args[0], answer.Body)
			if err != nil {
				return fmt.Errorf("save backup: %w", err)
			}
			fmt.Fprintf(a.Stdout, "%s: %s; store its key separately\n", args[0], bytesize.Text(size))
			if missing := answer.Header.Get(control.MissingHeader); missing != "" {
				fmt.Fprintf(a.Stderr, "the backup is incomplete: no reachable manager has these blobs: %s (start the other managers and back up again)\n", missing)
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&keyFile, "key-file", "", "file containing the encryption key (default: standard input or a prompt)")
	cmd.Flags().BoolVar(&offsite, "offsite", false, "back up to every writable backup target instead of a file")
	cmd.Flags().StringVar(&target, "target", "", "back up to this backup target only; implies --offsite")
	return cmd
}

// writeWhole writes a file that is there wholly or not at all.
func writeWhole(name string, content io.Reader) (size int64, err error) {
	if name, err = atomicfile.Target(name); err != nil {
		return 0, err
	}
	file, err := os.CreateTemp(filepath.Dir(name), filepath.Base(name)+".*") // mode 0600
	if err != nil {
		return 0, err
	}
	defer os.Remove(file.Name())
	defer file.Close()
	if size, err = io.Copy(file, content); err != nil {
		return 0, err
	}
	if err := errors.Join(file.Sync(), file.Close()); err != nil { // keep the previous backup
		return 0, err
	}
	return size, os.Rename(file.Name(), name)
}

func restoreCommand(a *cli.App) *cobra.Command {
	var flags restoreFlags
	cmd := &cobra.Command{
		Use: "restore FILE|s3://BUCKET/PREFIX", Short: "Restore a cluster from a backup on a new host", Args: flags.check,
		Long: "Restore a cluster from a backup, for disaster recovery. Run this command on a host that is not in a\n" +
			"cluster. The host becomes the only manager, and the other nodes in the backup are listed as down.\n" +
			"The restored cluster supersedes the original, which stops writing to its backup targets and repositories.\n" +
			"To test a backup, pass --rehearsal.\n\n" +
			"A file contains the cluster state only. After the restore, nodes that still have their data reconnect\n" +
			"automatically. You must join any other node to the cluster again.\n\n" +
			"From a backup target, the command restores the newest intact state, the images and every volume that\n" +
			"has a backup there, and waits for the services. The cluster continues if you interrupt the command;\n" +
			"--follow shows the progress again. The exit code is 0 once every service that should run serves, 1 if a\n" +
			"volume or a service failed, and 6 if some still wait for a node or for you.",
		Example: "  gitswarm cluster restore cluster.gsb --key-file key --advertise 10.0.0.1",
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case flags.follow:
				return followRecovery(cmd.Context(), a, siteReport{})
			case isBucket(args[0]):
				return restoreSite(cmd.Context(), a, args[0], &flags)
			}
			return restoreFile(cmd.Context(), a, args[0], &flags)
		},
	}
	flags.add(cmd)
	return a.ListFlags(cmd)
}

func restoreFile(ctx context.Context, a *cli.App, name string, flags *restoreFlags) error {
	file, err := os.Open(name)
	if err != nil {
		return fmt.Errorf("read backup: %w", err)
	}
	defer file.Close()
	client, err := a.Client()
	if err != nil {
		return err
	}
	key, err := readBackupKey(a, flags.keyFile, false)
	if err != nil {
		return err
	}
	query := url.Values{}
	for name, value := range map[string]string{"advertise": flags.advertise, "listen": flags.listen, "dataPath": flags.dataPath} {
		if value != "" {
			query.Set(name, value)
		}
	}
	route := "/v1/machine/restore"
	if flags.rehearsal {
		route = "/v1/machine/rehearse" // an older daemon would ignore a parameter, and start a second production cluster
	}
	answer, err := client.Send(ctx, http.MethodPost, route, query, file,
		http.Header{"Content-Type": {"application/octet-stream"}, "Gitswarm-Key": {key}})
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	var begun control.Beginner
	if err := json.NewDecoder(io.LimitReader(answer.Body, cli.MaxAnswer)).Decode(&begun); err != nil {
		return fmt.Errorf("read daemon response: %w", err)
	}
	return a.Show(begun, func(bool) {
		fmt.Fprintf(a.Stdout, "cluster %s restored; this node, %s at %s, is the only manager\n", begun.Cluster, begun.Node, cli.OrDash(begun.Address))
		if flags.rehearsal {
			fmt.Fprintln(a.Stdout, "→ this is a rehearsal; delete it with `gitswarm leave --force`")
			return
		}
		fmt.Fprintln(a.Stdout, "→ check the nodes with `gitswarm node ls`, then add two more managers with `gitswarm node join-token manager`")
	})
}
