package image

import (
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
)

func outdatedCommand(a *cli.App) *cobra.Command {
	var all, refresh bool
	cmd := &cobra.Command{
		Use: "outdated [STACK]", Short: "List newer versions and moved tags of running images", Args: cobra.MaximumNArgs(1),
		Long: "Compare the image of each service with its registry. PATCH, MINOR and MAJOR show the highest tag of each\n" +
			"kind that has the same prefix, precision and suffix. MOVED TO shows the new digest of a tag that was pushed\n" +
			"again. UPDATE shows what `x-gitswarm.update` does about it.\n\n" +
			"Registry responses are reused for 15 minutes. The command fails if an image could not be checked.",
		Example: "  gitswarm image outdated\n  gitswarm image outdated shop --refresh",
		RunE: func(cmd *cobra.Command, args []string) error {
			var images []control.OutdatedImage
			query := url.Values{"stack": {strings.Join(args, "")}, "all": {strconv.FormatBool(all)}, "refresh": {strconv.FormatBool(refresh)}}
			if err := a.Get(cmd.Context(), "/v1/images/outdated", query, &images); err != nil {
				return err
			}
			errs := []error{a.Show(images, func(wide bool) { writeOutdated(a, images, wide) })}
			for _, image := range images {
				if image.Error != "" {
					errs = append(errs, fmt.Errorf("%s: %s", image.Service, image.Error))
				}
			}
			return errors.Join(errs...)
		},
	}
	cmd.Flags().BoolVarP(&all, "all", "a", false, "also list images that are up to date")
	cmd.Flags().BoolVar(&refresh, "refresh", false, "ignore cached responses, and propose the updates that are due now")
	return a.ListFlags(cmd)
}

func writeOutdated(a *cli.App, images []control.OutdatedImage, wide bool) {
	if len(images) == 0 {
		fmt.Fprintln(a.Stdout, "all images are up to date")
		return
	}
	table := a.Table("SERVICE", "IMAGE", "PATCH", "MINOR", "MAJOR", "MOVED TO", "UPDATE")
	for _, image := range images {
		name, moved, update := image.Image, string(image.MovedTo), ""
		if !wide {
			name, _, _ = strings.Cut(name, "@")
			moved = cli.ShortDigest(moved)
		}
		switch {
		case image.Error != "":
			update = "check failed"
		case len(image.Updates) > 0:
			update = image.Updates[len(image.Updates)-1].Text
		case image.Track != "":
			update = "tracks " + string(image.Track)
		}
		table.Add(string(image.Service), name, cli.OrDash(image.Patch), cli.OrDash(image.Minor), cli.OrDash(image.Major),
			cli.OrDash(moved), cli.OrDash(update))
	}
	table.Write(a.Stdout)
}

func signingKeyCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "signing-key", Short: "Print the public key that signs image updates", Args: cobra.NoArgs,
		Long: "Print the SSH key that signs the commits of `x-gitswarm.update`, as a line of an allowed_signers file.\n" +
			"A cluster with `--commit-signers` accepts its own commits only after you add this line to that file.\n" +
			"To register the key with a forge, omit the first word.",
		Example: "  gitswarm image signing-key",
		RunE: func(cmd *cobra.Command, _ []string) error {
			var key control.SigningKey
			if err := a.Get(cmd.Context(), "/v1/images/signing-key", nil, &key); err != nil {
				return err
			}
			return a.Show(key, func(bool) { fmt.Fprintln(a.Stdout, "gitswarm", key.PublicKey) })
		},
	}
	return a.OutputFlag(cmd, "json", "yaml")
}
