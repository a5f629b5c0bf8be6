package machine

import (
	"context"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	// installedLink points to the newly installed binary. A rolling upgrade takes one path for all nodes,
	// but packages and tarballs install into different directories.
	installedLink = "/run/gitswarm/installed"

	maxConcurrentInstalls = 4
)

// An installation is a package file for a node.
type installation struct {
	node status.Node
	host *Host
	file string
}

// Upgrade installs the packages at path on the named nodes, or on all, and then calls restart with the
// path of the new binary. If check is set, it only logs in and selects the packages.
func (c *Cluster) Upgrade(ctx context.Context, path string, names []string, check bool, restart func(binary string) error) error {
	plan, err := c.planInstallations(ctx, path, names)
	if err != nil {
		return fmt.Errorf("upgrade not started: %w", err)
	}
	var group errgroup.Group
	group.SetLimit(maxConcurrentInstalls)
	for _, i := range plan {
		if check {
			fmt.Fprintf(c.App.Stdout, "%s would get %s\n", i.node.Hostname, i.file)
			continue
		}
		c.Logf(i.node, "installing %s", i.file)
		group.Go(func() error { return i.run(ctx) })
	}
	if err := group.Wait(); err != nil || check {
		return err
	}
	if err := restart(installedLink); err != nil {
		return err
	}
	for _, i := range plan {
		if i.host.facts["unpackaged"] == "" || formatOf(i.file) == tarball {
			continue
		}
		c.Logf(i.node, "switching from /usr/local to the package")
		if _, err := i.host.Run(ctx, switchToPackageScript); err != nil {
			return fmt.Errorf("switch %s to the package: %w", i.node.Hostname, err)
		}
		if err := c.AwaitReady(ctx, i.node.ID); err != nil {
			return err
		}
	}
	return nil
}

// planInstallations logs in to one node at a time, because ssh may prompt.
func (c *Cluster) planInstallations(ctx context.Context, path string, names []string) (plan []installation, err error) {
	files, err := listPackages(path)
	if err != nil {
		return nil, err
	}
	nodes := make([]status.Node, len(names))
	for i, name := range names {
		if nodes[i], err = c.Node(ctx, name); err != nil {
			return nil, err
		}
	}
	if len(names) == 0 {
		if nodes, err = c.Nodes(ctx); err != nil {
			return nil, err
		}
	}
	for _, node := range nodes {
		if node.State == string(swarm.NodeDown) {
			c.Logf(node, "down; run the command again when it is back")
			continue
		}
		host, err := c.Login(ctx, node)
		if err != nil {
			return nil, err
		}
		file, err := host.facts.selectPackage(files)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", node.Hostname, err)
		}
		if formatOf(file) == tarball && host.facts["packaged"] != "" {
			return nil, fmt.Errorf("%s has the %s package, which the tarball would shadow; pass a %[2]s file", node.Hostname, host.facts["packages"])
		}
		plan = append(plan, installation{node, host, file})
	}
	return plan, nil
}

func (i installation) run(ctx context.Context) error {
	binary := "/usr/bin/gitswarm"
	if formatOf(i.file) == tarball {
		binary = "/usr/local/bin/gitswarm"
	}
	p, err := readPackage(i.file)
	if err == nil {
		err = i.host.install(ctx, p)
	}
	if err == nil {
		_, err = i.host.Run(ctx, "mkdir -p /run/gitswarm && ln -sfn "+binary+" "+installedLink)
	}
	if err != nil {
		return fmt.Errorf("%s: %w\nNo daemon was restarted. Fix the cause and run the command again", i.node.Hostname, err)
	}
	return nil
}
