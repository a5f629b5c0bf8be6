// Package image implements `gitswarm image`, which lists and prunes the container images on nodes.
// It does not pull or build images; nodes pull the images that their tasks need.
package image

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/internal/util/prose"
	"github.com/gitswarm/gitswarm/swarm"
)

// Command returns the `gitswarm image` command.
func Command(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "image", Short: "Manage container images",
		Example: "  gitswarm image ls\n  gitswarm image prune",
	}
	cmd.AddCommand(listCommand(a), outdatedCommand(a), signingKeyCommand(a), pushCommand(a), removeCommand(a), pruneCommand(a))
	return cmd
}

func listCommand(a *cli.App) *cobra.Command {
	var node string
	cmd := &cobra.Command{
		Use: "ls", Short: "List the images on each node and why they are kept", Args: cobra.NoArgs,
		Long: "List the images on each node, least recently used first. The USE column is one of:\n\n" +
			"  running   a container uses the image\n" +
			"  current   the current revision of a stack refers to it, or the node pulled it in the last 10 minutes\n" +
			"  stored    the node keeps one of the two copies of a built or pushed image\n" +
			"  rollback  a rollback would need it\n" +
			"  unused    nothing needs it",
		Example: "  gitswarm image ls",
		RunE: func(cmd *cobra.Command, _ []string) error {
			var nodes []control.NodeImages
			if err := a.Get(cmd.Context(), "/v1/images", url.Values{"node": {node}}, &nodes); err != nil {
				return err
			}
			return errors.Join(a.Show(nodes, func(wide bool) { writeTable(a, nodes, wide) }), nodeErrors(nodes))
		},
	}
	cmd.Flags().StringVar(&node, "node", "", "only list images on this node")
	return a.ListFlags(cmd)
}

func writeTable(a *cli.App, nodes []control.NodeImages, wide bool) {
	now := time.Now()
	table := a.Table("NODE", "IMAGE", "DIGEST", "SIZE", "USE", "LAST USED", "SERVICES")
	for _, node := range nodes {
		for _, image := range node.Images {
			digest, lastUsed := cli.ShortDigest(image.Digest), cli.Ago(now, image.LastUsed)
			if wide {
				digest = image.Digest
			}
			if image.Use == string(swarm.ImageRunning) {
				lastUsed = "now"
			}
			name := cmp.Or(strings.Join(image.Tags, ", "), image.Repository)
			table.Add(node.Hostname, name, cli.OrDash(digest), bytesize.Text(image.Size), image.Use, lastUsed,
				cli.OrDash(prose.Join(image.Services, ", ")))
		}
	}
	table.Write(a.Stdout)
}

func pruneCommand(a *cli.App) *cobra.Command {
	var (
		node string
		all  bool
	)
	cmd := &cobra.Command{
		Use: "prune", Short: "Remove unused images from nodes", Args: cobra.NoArgs,
		Long: "Remove unused images to free disk space. An image is kept if a container uses it, or if a stack needs it\n" +
			"for its current revision or for a rollback.\n\n" +
			"Each node also garbage-collects images automatically when it is low on disk space, or when an image has\n" +
			"not been used for 7 days.",
		Example: "  gitswarm image prune\n  gitswarm image prune --all",
		RunE: func(cmd *cobra.Command, _ []string) error {
			var nodes []control.NodeImages
			if err := a.Post(cmd.Context(), "/v1/images/prune", map[string]any{"node": node, "all": all}, &nodes); err != nil {
				return err
			}
			return errors.Join(a.Show(nodes, func(bool) { writeRemoved(a, nodes) }), nodeErrors(nodes))
		},
	}
	cmd.Flags().StringVar(&node, "node", "", "only prune images on this node")
	cmd.Flags().BoolVarP(&all, "all", "a", false, "also remove the build cache and images that are kept only for rollback; a rollback then pulls them again")
	return a.OutputFlag(cmd, "json", "yaml")
}

func writeRemoved(a *cli.App, nodes []control.NodeImages) {
	count := 0
	for _, node := range nodes {
		for _, image := range node.Images {
			fmt.Fprintf(a.Stdout, "%s: removed %s %s (%s)\n", node.Hostname, image.Repository, cli.ShortDigest(image.Digest), bytesize.Text(image.Size))
			count++
		}
	}
	fmt.Fprintf(a.Stdout, "%s removed\n", cli.Plural(count, "image"))
}

// nodeErrors joins the errors of the nodes on which the request failed.
func nodeErrors(nodes []control.NodeImages) error {
	var errs []error
	for _, node := range nodes {
		if node.Error != "" {
			errs = append(errs, fmt.Errorf("%s: %s", node.Hostname, node.Error))
		}
	}
	return errors.Join(errs...)
}
