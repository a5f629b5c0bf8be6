package manager

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/manager/internal/builds"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/policy/rulefile"
	"github.com/gitswarm/gitswarm/swarm"
)

func isBuilt(service swarm.Service) bool { return service.Build != nil }

// resolveBuilds gives each built service the image of an earlier build with the same inputs. The
// builds that are missing are listed in the stack, and start once the stack is otherwise accepted.
func (r *renderer) resolveBuilds(ctx context.Context, c *candidate) {
	if c.stack == nil || !slices.ContainsFunc(c.stack.Services, isBuilt) {
		return
	}
	if !r.store.Speaks(swarm.BuildLevel) {
		c.refuse(swarm.ProblemWaiting, "a manager runs an older version that cannot build images; run `gitswarm cluster upgrade`")
		return
	}
	if err := r.storeBuildSecrets(ctx, c); err != nil {
		c.refuse(swarm.ProblemWaiting, err.Error())
		return
	}
	view := r.store.View()
	resolver := builds.Resolver{Origin: c.origin, State: view, Blobs: r.blobs, Stack: c.stack, Previous: c.pins}
	if awaitsFirstBuild(c.record) { // `redeploy --pull` may have moved its pins
		head, err := r.content(ctx, c.record.Head.Content)
		if err != nil {
			c.refuse(swarm.ProblemWaiting, err.Error())
			return
		}
		resolver.Previous = append([]*swarm.Stack{head}, c.pins...)
	}
	for i := range c.stack.Services {
		service := &c.stack.Services[i]
		if !isBuilt(*service) {
			continue
		}
		if c.hasPinnedImage(*service) {
			applyFacts(service)
			continue
		}
		build, err := resolver.Resolve(ctx, *service)
		if err != nil {
			c.refuseBuild(service.Name, err)
			return
		}
		service.BuildID, service.Task.Image = build.ID, swarm.BuiltImageName(c.stack.Name, service.Name)
		if builds.Usable(view, build) {
			service.Image = build.Image
			applyFacts(service)
		}
	}
}

func (c *candidate) refuseBuild(service string, err error) {
	text := fmt.Sprintf("cannot build service %s: %v", service, err)
	if _, bad := errors.AsType[*builds.InputError](err); !bad {
		c.refuse(swarm.ProblemWaiting, text)
		return
	}
	file, line := c.place(service, "build")
	c.refuse(swarm.ProblemLoad, text, swarm.Finding{
		Rule: "services." + service + ".build", Class: swarm.Refused, Service: service, File: file, Line: line, Text: text,
	})
}

// storeBuildSecrets stores the build secrets that come from the repository. External ones must exist,
// but are read when a build starts, so that rotating a token rebuilds nothing.
func (r *renderer) storeBuildSecrets(ctx context.Context, c *candidate) error {
	for i, service := range c.stack.Services {
		if !isBuilt(service) {
			continue
		}
		spec := *service.Build // services may share it
		spec.Secrets = slices.Clone(spec.Secrets)
		for j, secret := range spec.Secrets {
			digest, err := r.storeFile(ctx, c, secret)
			if err != nil {
				return fmt.Errorf("provide secret %s to the build of service %s: %w", secret.Target, service.Name, err)
			}
			if strings.HasPrefix(string(secret.Content), swarm.ExternalContent) {
				spec.Secrets[j].Name, digest = string(secret.Content), ""
			}
			spec.Secrets[j].Content = digest
		}
		c.stack.Services[i].Build = &spec
	}
	return nil
}

// baseImageViolations checks the base images of the builds that a candidate reuses. Those of a new
// build are checked when the builder asks for them.
func (r *renderer) baseImageViolations(c *candidate, rules *rulefile.Set) (all []swarm.Finding) {
	for _, service := range c.stack.Services {
		if !isBuilt(service) || service.Image.Manifest == "" {
			continue
		}
		build, _ := r.store.View().Build(service.BuildID)
		for _, image := range slices.Sorted(maps.Keys(build.Bases)) {
			all = append(all, rules.BaseImageOffences(*c.stack, service.Name, image, r.now(), c.place)...)
		}
	}
	return all
}

// buildsDone reports whether the builds that a commit was waiting for have all succeeded, so that
// its stack must be rendered again.
func buildsDone(view *store.View, record swarm.StackRecord) bool {
	return record.AwaitsBuild() && isNewCommit(record) && len(record.Problem.Builds) > 0 &&
		!slices.ContainsFunc(record.Problem.Builds, func(id string) bool {
			build, _ := view.Build(id)
			return !builds.Usable(view, build)
		})
}

// isNewCommit reports whether a stack's Head came from its source, rather than from a preview,
// `apply` or `redeploy --pull`.
func isNewCommit(record swarm.StackRecord) bool {
	return record.Preview == nil && record.Applied == nil && record.Head.Revision != record.Accepted.Revision
}

// approvedBeforeBuild reports whether the candidate is the revision that the stack's builds were
// started for. Builds start after all approvals, so only a new risk needs another.
func (c *candidate) approvedBeforeBuild() bool { return c.touch == touchNo && c.record.AwaitsBuild() }

// holdUpgradedBuild keeps an upgrade from building a stack that an earlier version of gitswarm did
// not accept. While the stack has another problem, it counts as not yet read by this version.
func (c *candidate) holdUpgradedBuild() {
	old := c.record.Problem
	if c.touch != touchNo || c.record.Inputs.Build == c.inputs.Build || !slices.ContainsFunc(c.loaded.Stack.Services, isBuilt) ||
		old == nil || old.Kind != swarm.ProblemLoad && old.Kind != swarm.ProblemWaiting {
		return
	}
	if c.problem != nil {
		c.inputs.Build = c.record.Inputs.Build
	} else if c.head.Unbuilt {
		c.ask("", swarm.Risk{Code: swarm.RiskUpgrade, Text: "an earlier version of gitswarm did not build this stack, but this version can"})
	}
}

// withContent returns head with the content of another revision.
func withContent(head, from swarm.Rendered) swarm.Rendered {
	head.Content, head.Unbuilt = from.Content, from.Unbuilt
	return head
}

// buildSteps returns the steps of a plan that say what would be built.
func (c *candidate) buildSteps(view *store.View) (steps []swarm.Step) {
	for _, request := range c.stack.Builds {
		for _, id := range request.Services {
			before, _ := c.before.Service(id.Name())
			previous, _ := view.Build(before.BuildID)
			why := builds.Reason(view, previous, request)
			if id != request.Services[0] {
				why = "shares the build of " + request.Services[0].Name()
			}
			steps = append(steps, swarm.Step{Verb: "build", Stack: id.Stack(), Service: id.Name(), Why: why})
		}
	}
	return steps
}

// assumingSameMetadata returns the stack as it would be if the images that are yet to be built had
// the health checks and ports of their predecessors. A plan would otherwise show these as removed.
func (c *candidate) assumingSameMetadata() *swarm.Stack {
	stack := *c.stack
	stack.Services = slices.Clone(stack.Services)
	for i := range stack.Services {
		service := &stack.Services[i]
		if before, found := c.before.Service(service.Name); found && isBuilt(*service) && service.Image.Manifest == "" {
			service.Image = before.Image
			service.Image.Manifest = ""
			applyFacts(service)
		}
	}
	return &stack
}
