package pullrequests

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/manager/claims"
	"github.com/gitswarm/gitswarm/manager/previews"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// cleanupInterval bounds how long a preview can outlive its TTL.
const cleanupInterval = 5 * time.Second

// Lead runs until ctx is canceled. It removes expired previews and their certificates, stops idle
// previews, and runs rehearsals. It does not remove the previews of closed pull requests;
// feedback.Reviewer does that by calling EndPreview.
func (r *Runner) Lead(ctx context.Context) error {
	hosts, watch := map[string]bool{}, new(previews.Watch)
	rehearsals := &rehearsalQueue{Runner: r, jobs: map[previewKey]*rehearsalJob{}, wake: controller.NewSignal()}
	defer rehearsals.running.Wait()
	return controller.Run(ctx, r.Log, rehearsals.controller(), controller.PollLater("previews", cleanupInterval, func(ctx context.Context) error {
		view := r.Store.View()
		if expired := previews.Expired(view.Previews(), time.Now()); len(expired) > 0 {
			names, err := r.removeStacks(ctx, expired, "")
			r.logRemoval(ctx, err, "expired stacks", names)
		}
		if blocking := r.blockingProduction(ctx, view); len(blocking) > 0 {
			names, err := r.removeStacks(ctx, blocking, "")
			r.logRemoval(ctx, err, "previews with a domain that production needs", names)
		}
		r.stopIdle(ctx, view, watch)
		for _, certificate := range unusedCertificates(view, hosts) {
			_, err := r.Store.Propose(ctx, store.Command{DropCertificate: &certificate})
			r.logRemoval(ctx, err, "certificate", certificate.Names)
		}
		return nil
	}))
}

// blockingProduction returns the stacks of the previews that have a domain for which a stack of production waits.
func (r *Runner) blockingProduction(ctx context.Context, view *store.View) (stacks []swarm.StackRecord) {
	all := view.PreviewEnvironments()
	if len(all) == 0 {
		return nil
	}
	var wanted []string
	for record := range view.EachStack() {
		if record.Preview != nil || record.Removing || record.Rollout.Phase != swarm.PhaseWaiting {
			continue
		}
		if stack, err := r.content(ctx, record.Accepted.Content); err == nil { // its rollout reports the error
			wanted = append(wanted, hostsOf(stack)...)
		}
	}
	isWanted := func(e swarm.Endpoint) bool {
		return slices.ContainsFunc(wanted, func(host string) bool { return claims.UsesDomain(e.Routes, host) })
	}
	for _, preview := range all {
		if slices.ContainsFunc(preview.Stacks, func(s swarm.StackRecord) bool { return slices.ContainsFunc(view.EndpointsOf(s.Name), isWanted) }) {
			stacks = append(stacks, preview.Stacks...)
		}
	}
	return stacks
}

// logRemoval logs the result of a removal. A conflict with a concurrent change is not logged; the
// next tick retries.
func (r *Runner) logRemoval(ctx context.Context, err error, what string, which any) {
	switch {
	case err == nil:
		r.Log.Info("removed preview resources", "what", what, "which", which)
	case ctx.Err() == nil && !errors.Is(err, store.ErrStale):
		r.Log.Warn("failed to remove preview resources; will retry", "err", err)
	}
}

// unusedCertificates returns the certificates that only removed previews used. The hosts map
// collects, across calls, the preview host names that this leader has seen. If a preview was
// removed under an earlier leader, its certificates are left to the general certificate cleanup.
func unusedCertificates(view *store.View, hosts map[string]bool) []swarm.HostCertificate {
	used := map[string]bool{}
	markUsed := func(endpoints []swarm.Endpoint) {
		for _, endpoint := range endpoints {
			for _, route := range endpoint.Routes {
				for _, host := range route.Rule.Hosts() {
					used[host] = true
				}
			}
		}
	}
	for _, record := range view.Previews() {
		markUsed(view.EndpointsOf(record.Name))
	}
	maps.Copy(hosts, used)
	if len(hosts) == 0 {
		return nil
	}

	found := slices.DeleteFunc(view.Certificates(), func(c swarm.HostCertificate) bool {
		other := slices.ContainsFunc(c.Names, func(name string) bool { return !hosts[name] || used[name] })
		return other || c.Issuer == swarm.IssuerOwn || c.Order != nil
	})
	if len(found) == 0 {
		return nil
	}
	markUsed(view.Endpoints()) // another stack may now use the host name
	return slices.DeleteFunc(found, func(c swarm.HostCertificate) bool {
		return slices.ContainsFunc(c.Names, func(name string) bool { return used[name] })
	})
}
