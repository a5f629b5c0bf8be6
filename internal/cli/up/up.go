// Package up implements `gitswarm up` and `gitswarm down`, which run a working tree on a local
// single-node cluster. It does not decide which clusters they may change: the manager does.
package up

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// A deployer runs one `gitswarm up`.
type deployer struct {
	*host
	flags   projectFlags
	approve string
	timeout time.Duration
	watch   bool

	hostWarnings cli.HostWarnings

	discarded bool     // discardSynced has run
	outdated  []string // IDs of the tasks that had synced files then
}

// Command returns the `gitswarm up` command.
func Command(a *cli.App, daemon func() (Daemon, error)) *cobra.Command {
	var d deployer
	cmd := &cobra.Command{
		Use:   "up [SERVICE…]",
		Short: "Build and run the Compose project in this directory",
		Long: "Build and deploy the Compose project in this directory, with its uncommitted changes and its .env file.\n" +
			"Relative bind mounts are the working tree itself. If this host is in no cluster, the command creates a\n" +
			"local single-node cluster. It returns when the services are healthy, and prints their URLs. A change\n" +
			"that fails is rolled back.\n\n" +
			"If you name services, the command starts only those and their dependencies, and keeps the ones that\n" +
			"already run. To use variables of your shell, run it with `sudo --preserve-env=NAME,NAME`.\n\n" +
			"The command needs root. It refuses remote clusters, clusters that it did not create, and clusters that\n" +
			"follow git. Its exit codes are those of `gitswarm status --wait`.",
		Example: "  gitswarm up\n  gitswarm up --watch\n  gitswarm up db cache\n  gitswarm up -f compose.yaml -f compose.dev.yaml -p shop-dev",
		Args:    cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, services []string) (err error) {
			d.flags.services = services
			if d.host, err = newHost(a, daemon); err != nil {
				return err
			}
			return d.run(cmd.Context())
		},
	}
	d.flags.add(cmd)
	f := cmd.Flags()
	f.StringSliceVar(&d.flags.profiles, "profile", nil, "Compose profiles to enable")
	f.BoolVarP(&d.watch, "watch", "w", false, "keep running, follow develop.watch, and deploy other saved changes")
	f.StringVar(&d.approve, "approve", "", "ID of the plan to approve, as printed by a previous attempt")
	f.DurationVar(&d.timeout, "timeout", 30*time.Minute, "maximum time to wait for a build and its rollout")
	for name, short := range map[string]string{"detach": "d", "wait": "", "build": "", "remove-orphans": ""} {
		f.BoolP(name, short, true, "always on; accepted for compatibility with Docker Compose")
		f.Lookup(name).Hidden = true
	}
	return cmd
}

func (d *deployer) run(ctx context.Context) error {
	s, err := takeSnapshot(ctx, d.flags)
	if err != nil {
		return err
	}
	if d.watch {
		return d.watchTree(ctx, s)
	}
	result, err := d.submit(ctx, s)
	if err == nil {
		err = d.await(ctx, s, result)
	}
	if err == nil {
		writeNextStep(d.app, s)
	}
	return err
}

// submit creates the cluster if there is none, and has it deploy the working tree.
func (d *deployer) submit(ctx context.Context, s *snapshot) (result control.UpResult, err error) {
	unlock, err := d.lock(ctx)
	if err != nil {
		return result, err
	}
	defer unlock()
	created, err := d.ensureCluster(ctx)
	if err != nil {
		return result, err
	}
	if result, err = d.post(ctx, s); err == nil {
		if err := d.discardSynced(ctx, s.Name); err != nil {
			result.Warnings = append(result.Warnings, err.Error())
		}
	}
	switch {
	case created && err != nil && !s.loaded:
		cleanup, cancel := context.WithTimeout(context.WithoutCancel(ctx), daemonTimeout) // Ctrl-C cannot end it
		defer cancel()
		_, _, cleanupErr := d.removeClusterIfEmpty(cleanup)
		err = errors.Join(err, cleanupErr)
	case created: // also after a refusal, because a grant, a registry login or a secret needs the cluster
		fmt.Fprintln(d.app.Stderr, "created a local cluster; `gitswarm down` removes it")
	}
	for _, warning := range slices.Concat(s.submoduleWarnings(), s.warnings, result.Warnings) {
		fmt.Fprintln(d.app.Stderr, d.app.Paint.Yellow("warning:"), warning)
	}
	if failed, ok := errors.AsType[*failure.Failure](err); ok {
		if code, known := map[string]int{control.CodeNotApplied: status.CodeRefused, control.CodeNotApproved: status.CodeHeld}[failed.Code]; known {
			err = &cli.ExitError{Code: code, Err: err}
		}
	}
	return result, err
}

// post deploys a snapshot. If it did not load here, the cluster may have the key or the variable that is
// missing, and tells which files it needs. Otherwise it reports the problem, with the values from .env
// masked. It also has to tell if services are left out, because it keeps those that already run.
func (d *deployer) post(ctx context.Context, s *snapshot) (result control.UpResult, err error) {
	request := control.UpRequest{
		Stack: string(s.Name), HostDir: s.hostDir(), Dir: s.Dir, Files: s.Files, Profiles: s.Profiles,
		Approve: d.approve, Variables: s.variables,
	}
	if s.partial {
		var described control.UpResult
		request.Tree = s.tree()
		request.Tree.Describe = true
		if err := d.client.Post(ctx, "/v1/local/up", request, &described); err != nil {
			return result, err
		}
		if err := s.collect(described.Outline); err != nil {
			return result, err
		}
	}
	request.Tree = s.tree()
	if err = d.client.Post(ctx, "/v1/local/up", request, &result); err == nil {
		s.outline.Mounts = result.Outline.Mounts // without those that stay volumes
	}
	return result, err
}

// await shows the progress of the build and the rollout, and then the URLs.
func (d *deployer) await(ctx context.Context, s *snapshot, result control.UpResult) error {
	d.hostWarnings.Print(ctx, d.app, d.client.Client)
	defer d.hostWarnings.Print(ctx, d.app, d.client.Client) // the stack's ports and limits are known only then
	goal := status.Goal{Stack: s.Name, After: result.After, Accepted: true}
	var outcome strings.Builder
	app := *d.app
	app.Stdout = &outcome
	err := d.awaitStartup(ctx, s, func(ctx context.Context, timeout time.Duration) error {
		outcome.Reset()
		if err := cli.AwaitGoal(ctx, &app, goal, timeout); err != nil {
			return err
		}
		outdated, errOutdated := d.restartOutdated(ctx, s.Name, true)
		undecrypted, err := d.restartUndecrypted(ctx, s)
		if err := cmp.Or(errOutdated, err); err != nil || !outdated && !undecrypted {
			return err
		}
		outcome.Reset()
		return cli.AwaitGoal(ctx, &app, goal, timeout)
	})
	if exit, ok := errors.AsType[*cli.ExitError](err); ok && exit.Err != nil {
		outcome.Reset() // it may say that the stack was healthy for a moment
	}
	var local control.LocalCluster
	localErr := d.client.Get(ctx, "/v1/local", nil, &local) // a wait for a removed stack can succeed or fail
	if ctx.Err() == nil && (errors.Is(localErr, errClusterRemoved) || localErr == nil && !slices.Contains(local.Stacks, string(s.Name))) {
		return &cli.ExitError{Code: status.CodeSuperseded, Err: fmt.Errorf("%s was removed by `gitswarm down` before it became healthy", s.Name)}
	}
	fmt.Fprint(d.app.Stdout, outcome.String())
	var stack status.Stack
	if d.client.Get(ctx, "/v1/stacks/"+string(s.Name), nil, &stack) == nil && err != nil &&
		stack.Rollout != nil && stack.Rollout.ID > result.After && stack.Rollout.FailedBy != "" {
		fmt.Fprintf(d.app.Stdout, "for the containers' output, run: gitswarm logs %s --revision %.7s\n", s.Name, swarm.Revision(stack.Rollout.Revision).Commit())
	}
	if err := cmp.Or(err, localErr); err != nil {
		return err
	}
	writeURLs(d.app.Stdout, local, s.Name)
	for _, service := range stack.Services {
		if ports := service.PortsText(); len(ports) > 0 {
			fmt.Fprintf(d.app.Stdout, "%s listens on %s\n", swarm.ServiceID(service.ID).Name(), strings.Join(ports, ", "))
		}
	}
	return nil
}

func writeURLs(w io.Writer, local control.LocalCluster, stack swarm.StackName) {
	for _, id := range slices.Sorted(maps.Keys(local.URLs)) {
		if service := swarm.ServiceID(id); service.Stack() == stack && len(local.URLs[id]) > 0 {
			fmt.Fprintf(w, "  %s  %s\n", service.Name(), strings.Join(local.URLs[id], "  "))
		}
	}
}
