package volume

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
)

func downloadCommand(a *cli.App) *cobra.Command {
	var output string
	cmd := &cobra.Command{
		Use: "download STACK/VOLUME [BACKUP] -o FILE", Short: "Download a volume backup", Args: cobra.RangeArgs(1, 2),
		Long: "Download a volume backup, by default the latest successful one. The result is the output of the dump\n" +
			"command, or a zstd-compressed tar archive with the volume's files in the directory _data. It is not\n" +
			"encrypted. The command fails if the backup is corrupt, and then creates no file.",
		Example: "  gitswarm backup download shop/data -o shop.sql\n" +
			"  gitswarm backup download blog/uploads 20261221-031500 -o - | tar --zstd -t",
		RunE: func(cmd *cobra.Command, args []string) error {
			if output == "-" && cli.IsTerminal(a.Stdout) {
				return errors.New("standard output is a terminal; redirect it, or pass -o FILE")
			}
			client, err := a.Client()
			if err != nil {
				return err
			}
			ctx, stop := cli.CancelOnHangup(cmd.Context())
			defer stop()
			query := url.Values{"volume": args[:1], "backup": args[1:]}
			response, err := client.Send(ctx, http.MethodGet, "/v1/volumes/backups/download", query, nil, nil)
			if err != nil {
				return err
			}
			defer response.Body.Close()
			id, size := response.Header.Get(control.BackupIDHeader), int64(0)
			err = writeOutput(output, cli.Raw(a.Stdout), func(w io.Writer) (err error) {
				size, err = copyVerified(w, response.Body, response.Header.Get(control.BackupDigestHeader))
				return err
			})
			if err != nil {
				return fmt.Errorf("download backup %s of volume %s: %w", id, args[0], err)
			}
			fmt.Fprintf(a.Stderr, "downloaded backup %s of volume %s: %s\n", id, args[0], bytesize.Text(size))
			return nil
		},
	}
	cmd.Flags().StringVarP(&output, "output", "o", "", "`FILE` to write, or - for standard output")
	_ = cmd.MarkFlagRequired("output") // fails only for an unknown flag
	return cmd
}

// copyVerified copies a backup and checks its digest, if there is one.
func copyVerified(to io.Writer, from io.Reader, digest string) (int64, error) {
	sum := sha256.New()
	size, err := io.Copy(io.MultiWriter(to, sum), from)
	if _, local := errors.AsType[*os.PathError](err); err != nil && !local {
		return size, fmt.Errorf("the backup is corrupt or the transfer was interrupted (%w); the leader's log has the cause", err)
	}
	if got := fmt.Sprintf("sha256:%x", sum.Sum(nil)); err == nil && digest != "" && got != digest {
		err = fmt.Errorf("the backup is corrupt: expected digest %s, got %s", digest, got)
	}
	return size, err
}

// writeOutput calls write for the named file, or for stdout if the name is "-". A regular file is
// replaced only if write succeeds.
func writeOutput(name string, stdout io.Writer, write func(io.Writer) error) error {
	if name == "-" {
		return write(stdout)
	}
	if info, err := os.Stat(name); err == nil && !info.Mode().IsRegular() { // a pipe or a device
		file, err := os.OpenFile(name, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		return errors.Join(write(file), file.Close())
	}
	name, err := atomicfile.Target(name)
	if err != nil {
		return err
	}
	file, err := os.CreateTemp(filepath.Dir(name), filepath.Base(name)+".*") // mode 0600
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	if err := errors.Join(write(file), file.Sync(), file.Close()); err != nil {
		return err
	}
	return os.Rename(file.Name(), name)
}
