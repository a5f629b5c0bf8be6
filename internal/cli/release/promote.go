package release

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/cli/environment"
	"github.com/gitswarm/gitswarm/internal/cli/internal/gitrepo"
	"github.com/gitswarm/gitswarm/internal/imageedit"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// deployment is a stack in one environment.
type deployment struct {
	status.Stack
	env    environment.Environment
	source status.Source
}

func findDeployment(ctx context.Context, a *cli.App, env, stack string) (d deployment, err error) {
	if d.env, err = environment.Load(ctx, a, env); err != nil {
		return d, err
	}
	if d.env.Cluster.Leaderless != nil {
		return d, fmt.Errorf("the state of %s is unknown, because its cluster has no leader; run `gitswarm status`", env)
	}
	if d.Stack, err = d.env.Stack(stack); err != nil {
		return d, err
	}
	d.source, err = d.env.Source(d.Source)
	return d, err
}

func (d deployment) service(name string) (status.Service, bool) {
	for _, service := range d.Services {
		if swarm.ServiceID(service.ID).Name() == name {
			return service, true
		}
	}
	return status.Service{}, false
}

// promotion is a release whose images come from another environment.
type promotion struct {
	from, to deployment
	services []string // empty means all
	noDigest bool
}

func newPromotion(ctx context.Context, a *cli.App, o promoteOptions, args []string) (p *promotion, err error) {
	p = &promotion{noDigest: o.noDigest}
	stack, _, _ := strings.Cut(args[0], "/")
	for _, arg := range args {
		if service, ok := strings.CutPrefix(arg, stack+"/"); ok {
			p.services = append(p.services, service)
		} else if len(args) > 1 {
			return nil, errors.New("promote one stack, or services of one stack, at a time")
		}
	}
	origin := *a
	if o.fromContext != "" {
		origin.Host, origin.Context = "", o.fromContext
	}
	if p.from, err = findDeployment(ctx, &origin, o.from, stack); err != nil {
		return nil, err
	}
	if p.to, err = findDeployment(ctx, a, o.to, stack); err != nil {
		return nil, err
	}
	return p, p.from.checkHealthy()
}

func promote(ctx context.Context, a *cli.App, o promoteOptions, args []string) error {
	p, err := newPromotion(ctx, a, o, args)
	if err != nil {
		return err
	}
	targets, skipped, err := p.targets()
	if err != nil {
		return err
	}
	for _, reason := range skipped {
		fmt.Fprintln(a.Stderr, "skipped", reason)
	}
	source := p.to.source
	o.branch, o.path, o.environment = cmp.Or(o.branch, branchOf(source)), source.Path, source.Environment
	if len(targets) == 0 {
		done := result{Branch: o.branch, Commit: swarm.Revision(source.Head).Commit(), Changes: []imageedit.Change{}}
		return a.Show(done, func(bool) {
			fmt.Fprintf(a.Stdout, "nothing to promote: %s already runs the images of %s\n", o.to, o.from)
		})
	}
	if o.url == "" { // a clone has the user's own way to reach the repository, and their signing key
		if clone, err := gitrepo.Open(ctx, o.remote); err != nil || !sameRepository(clone.URL, source.URL) {
			o.url = source.URL
		}
	}
	return (&release{options: o.options, app: a, targets: targets, promotion: p}).run(ctx)
}

func branchOf(source status.Source) string {
	return cmp.Or(swarm.Revision(source.Head).Branch(), source.Branch)
}

// sameRepository reports whether two URLs name one repository, also if only one of them uses SSH.
func sameRepository(a, b string) bool {
	webA, errA := gitsync.WebAddress(a)
	webB, errB := gitsync.WebAddress(b)
	return a == b || errA == nil && errB == nil && webA.Host == webB.Host && webA.Path == webB.Path
}

// review completes the editor's result with what only the cluster knows.
func (p *promotion) review(e edit, err error) (edit, error) {
	if errors.Is(err, imageedit.ErrConflict) && !p.noDigest {
		err = fmt.Errorf("%w\nIf different images share one tag variable, pass --no-digest", err)
	}
	if err != nil {
		return e, err
	}
	e.subject = fmt.Sprintf("Promote %s from %s to %s", p.to.Name, p.from.env.Name, p.to.env.Name)
	e.Others = slices.DeleteFunc(e.Others, func(c imageedit.Change) bool { return p.onAnotherBranch(c.Environment) })
	return e, nil
}

// onAnotherBranch reports whether an environment is known not to deploy the branch that is edited.
func (p *promotion) onAnotherBranch(name string) (known bool) {
	for _, source := range slices.Concat(p.from.env.Cluster.Sources, p.to.env.Cluster.Sources) {
		if source.Environment != name || !sameRepository(source.URL, p.to.source.URL) {
			continue
		}
		if branchOf(source) == branchOf(p.to.source) {
			return false
		}
		known = true
	}
	return known
}
