package stack

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/filecopy"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/swarm"
)

func cpCommand(a *cli.App) *cobra.Command {
	var request control.CopyRequest
	cmd := &cobra.Command{
		Use:   "cp [STACK/SERVICE:]SRC [STACK/SERVICE:]DEST",
		Short: "Copy files from or to a running container",
		Long: "Copy a file or directory between this computer and one replica of a service, like `docker cp`. The\n" +
			"image needs no tar or shell. To select a replica, write STACK/SERVICE.SLOT.\n\n" +
			"If DEST is a directory, SRC is copied into it. Otherwise the copy is named DEST. End SRC with /. to copy\n" +
			"only a directory's contents. Use - as the local path to read or write a tar archive. Start a local path\n" +
			"with ./ if it contains a colon.\n\n" +
			"Files that you copy into a container belong to root. Unless they are on a volume, they are lost when the\n" +
			"container is replaced.",
		Example: "  gitswarm cp shop/web:/etc/hosts hosts.txt\n  gitswarm cp ./uploads/. shop/web.1:/data\n" +
			"  gitswarm cp shop/web:/data - | gzip > data.tar.gz",
		Args: cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			from, source := splitCopyPath(args[0])
			to, dest := splitCopyPath(args[1])
			if from != "" && to != "" {
				return errors.New("cp needs one local path, but both contain a colon; start the local one with ./")
			}
			if from == to || source == "" || dest == "" {
				return errors.New("cp needs one local path and one STACK/SERVICE:PATH, as in `gitswarm cp shop/web:/etc/hosts .`")
			}
			client, err := a.Client()
			if err != nil {
				return err
			}
			if to != "" {
				request.Target, request.Path, request.Upload = to, dest, true
				err = copyToContainer(cmd.Context(), a, client, request, source)
			} else {
				request.Target, request.Path = from, source
				err = copyFromContainer(cmd.Context(), a, client, request, dest)
			}
			if err != nil {
				return fmt.Errorf("copy %s to %s: %w", args[0], args[1], cmp.Or(cmd.Context().Err(), err))
			}
			return nil
		},
	}
	cmd.Flags().BoolVarP(&request.KeepOwner, "archive", "a", false, "keep the files' user and group IDs")
	cmd.Flags().BoolVarP(&request.FollowLink, "follow-link", "L", false, "if SRC is a symbolic link, copy its target")
	return cmd
}

// splitCopyPath splits TARGET:PATH. The target of a local path is empty.
func splitCopyPath(arg string) (target, path string) {
	target, path, found := strings.Cut(arg, ":")
	if !found || target == "" || arg[0] == '.' || os.IsPathSeparator(arg[0]) || filepath.VolumeName(arg) != "" {
		return "", arg
	}
	return target, path
}

func copyFromContainer(ctx context.Context, a *cli.App, client *cli.Client, request control.CopyRequest, dest string) error {
	if dest == "-" && cli.IsTerminal(a.Stdout) {
		return errors.New("refusing to write a tar archive to a terminal; redirect the output")
	}
	if info, err := os.Stat(dest); err == nil && dest != "-" && cli.IsOutput(info) { // a redirect's file would be replaced
		return errors.New("the destination is this command's own output; to print a file, copy it to - and pipe that to `tar -xO`")
	}
	ctx, stop := cli.CancelOnHangup(ctx)
	defer stop()
	stream, err := openExecStream(ctx, client, "/v1/copy", request, a.Stderr)
	if err != nil {
		return err
	}
	defer stream.Close()
	if dest == "-" {
		_, err = io.Copy(cli.Raw(a.Stdout), stream)
		return err
	}
	keepOwner := request.KeepOwner && os.Geteuid() == 0 // like cp -a and tar
	if err = filecopy.Local.Unpack(stream, dest, filecopy.Name(request.Path), keepOwner); err == nil {
		_, err = io.Copy(io.Discard, stream)
	}
	if failed, ok := errors.AsType[*failure.Failure](err); ok {
		return failed
	}
	return err
}

func copyToContainer(ctx context.Context, a *cli.App, client *cli.Client, request control.CopyRequest, source string) error {
	if source != "-" {
		request.Name = filecopy.Name(source)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stream, err := openExecStream(ctx, client, "/v1/copy", request, a.Stderr)
	if err != nil {
		return err
	}
	defer stream.Close()
	go func() { // not awaited, because it may be blocked on standard input
		var err error
		if source == "-" {
			_, err = io.Copy(stream, a.Stdin)
		} else {
			err = filecopy.Local.Pack(stream, a.Stderr, source, request.FollowLink)
		}
		// If sending fails, the read below returns the node's reason.
		if err == nil {
			_ = stream.frames.Write(swarm.ExecFrame{EOF: true})
		} else if !errors.Is(err, errConnectionLost) {
			cancel(err)
		}
	}()
	_, err = io.Copy(io.Discard, stream)
	return cmp.Or(context.Cause(ctx), err)
}
