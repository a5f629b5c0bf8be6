package image

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/internal/imagearchive"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
)

func pushCommand(a *cli.App) *cobra.Command {
	return a.OutputFlag(&cobra.Command{
		Use: "push SOURCE STACK/NAME[:TAG]", Short: "Upload an image to the cluster, without a registry", Args: cobra.ExactArgs(2),
		Long: "Upload an image to the cluster, and print the name by which a Compose file can use it. Only the layers\n" +
			"that the cluster lacks are sent. The command returns once two nodes have the image.\n\n" +
			"SOURCE is an image of the local Docker, an archive from `docker save`, an OCI archive, an OCI layout\n" +
			"directory, or - for an archive on standard input.\n\n" +
			"A push never replaces an image: tags are immutable. The default tag is the start of the image's digest.",
		Example: "  gitswarm image push ./web.tar shop/web:1.5",
		RunE:    func(cmd *cobra.Command, args []string) error { return push(cmd.Context(), a, args[0], args[1]) },
	}, "json", "yaml")
}

func removeCommand(a *cli.App) *cobra.Command {
	return a.OutputFlag(&cobra.Command{
		Use: "rm STACK/NAME:TAG", Short: "Remove a pushed image", Args: cobra.ExactArgs(1),
		Long:    "Remove an image that was uploaded with `gitswarm image push`, unless a retained revision uses it.",
		Example: "  gitswarm image rm shop/web:1.5",
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.CallAndShow(a, cmd, http.MethodDelete, "/v1/images/pushed", url.Values{"name": args})
		},
	}, "json", "yaml")
}

func push(ctx context.Context, a *cli.App, source, name string) error {
	client, err := a.Client()
	if err != nil {
		return err
	}
	archive, err := openSource(ctx, a, source)
	if err != nil {
		return fmt.Errorf("read %s: %w", source, err)
	}
	defer archive.Close()
	u := &upload{client: client, progress: a.Stderr, name: name}
	if u.image, err = archive.Image(); err != nil {
		return fmt.Errorf("read %s: %w", source, err)
	}
	result, err := u.run(ctx)
	if err != nil {
		return err
	}
	return a.Show(result, func(bool) {
		fmt.Fprintf(a.Stderr, "uploaded %s; stored on %s\n", bytesize.Text(result.Uploaded), strings.Join(result.Nodes, " and "))
		fmt.Fprintln(a.Stdout, result.Image)
	})
}

func openSource(ctx context.Context, a *cli.App, source string) (*imagearchive.Archive, error) {
	switch {
	case source == "-":
		return imagearchive.Spool(a.Stdin)
	case isPath(source):
		return imagearchive.Open(source)
	}
	isID := len(source) >= 12 && strings.Trim(source, "0123456789abcdef") == ""
	if !isID && !strings.Contains(source[strings.LastIndexByte(source, '/')+1:], ":") {
		source += ":latest" // otherwise Docker saves all tags
	}
	var stderr bytes.Buffer
	save := exec.CommandContext(ctx, "docker", "save", "--", source) // the program knows the user's Docker context
	save.Stderr = &stderr
	stream, err := save.StdoutPipe()
	if err == nil {
		err = save.Start()
	}
	if err != nil {
		return nil, fmt.Errorf("it is not an archive, and Docker is not available: %w", err)
	}
	archive, err := imagearchive.Spool(stream)
	stream.Close()
	if saveErr := save.Wait(); saveErr != nil && err == nil {
		archive.Close()
		return nil, fmt.Errorf("docker save: %w: %s", saveErr, cli.FirstLine(stderr.Bytes()))
	}
	return archive, err
}

// isPath tells archives from Docker images. That a file exists is not enough, because an image is
// often named after its source directory or its binary.
func isPath(source string) bool {
	_, err := os.Stat(filepath.Join(source, "oci-layout"))
	return err == nil || filepath.IsAbs(source) || strings.HasPrefix(source, ".") ||
		slices.Contains([]string{".tar", ".gz", ".tgz", ".oci"}, strings.ToLower(filepath.Ext(source)))
}
