package manager

import (
	"context"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/security/secretspec"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// project returns what the loader needs to render a candidate, including its stored variables.
func (r *renderer) project(ctx context.Context, c *candidate) (project compose.Project, err error) {
	name, preview := c.found.Name, c.origin.Preview != ""
	if preview {
		name = swarm.StackName(strings.TrimPrefix(string(name), c.origin.Preview+"-"))
	}
	project = projectOf(c.found)
	project.Volumes = c.existingVolumes(r.store.View())
	if c.planned {
		project.EnvLint = compose.LintCommit
	}
	if c.head.Variables == "" { // a rollback brings its own
		c.head.Variables = r.store.View().Variables(c.origin.Source, name, preview)
	}
	if c.fromSibling {
		c.head.Variables = r.store.View().Variables(c.record.Source, name, false)
	}
	if c.head.Variables == "" && c.former != "" {
		c.head.Variables = r.store.View().Variables(c.origin.Source, c.former, false)
	}
	if c.head.Variables == "" && preview {
		if c.head.Variables, err = r.renamedPreviewVariables(ctx, c, name); err != nil {
			return project, err
		}
	}
	if c.variables, err = r.variableSet(ctx, c.head.Variables); err == nil {
		err = r.readGenerated(ctx, c)
	}
	generated := c.generation.values.Texts()
	if err != nil || len(c.variables.Values)+len(generated) == 0 {
		return project, err
	}
	if c.fork {
		c.refuse(swarm.ProblemLoad, "the stack has stored variables, which a pull request from a fork does not get; review the commit, then run `gitswarm plan`")
		return project, nil
	}
	newest, err := r.content(ctx, c.record.Head.Content)
	project.Stored, project.Generated, project.Unreviewed = map[string]compose.StoredVariable{}, generated, c.unmerged
	for name, value := range c.variables.Values {
		reviewed := !c.unmerged || exposes(c.accepted, name) || exposes(newest, name)
		project.Stored[name] = compose.StoredVariable{Value: value.Text, Public: c.variables.Public(name, reviewed)}
	}
	return project, err
}

// renamedPreviewVariables returns the preview variables of a stack that has another name in the
// cluster than in a pull request: the pull request renames it, or is older than a rename.
func (r *renderer) renamedPreviewVariables(ctx context.Context, c *candidate, name swarm.StackName) (swarm.Digest, error) {
	view, source := r.store.View(), c.origin.Source
	if record, _ := view.Stack(name); record.Accepted.Content != "" {
		return "", nil
	}
	was := c.origin.Commit.Tree.FormerName(c.found)
	for _, stored := range view.AllVariables() {
		if !stored.Preview {
			continue
		}
		record, _ := view.Stack(stored.Stack)
		stack, err := r.content(ctx, record.Accepted.Content)
		if err != nil {
			return "", err
		}
		if record.Source == source && (stored.Stack == was || stack != nil && stack.Was == name) {
			return stored.Content, nil
		}
	}
	return "", nil
}

func exposes(stack *swarm.Stack, variable string) bool {
	return stack != nil && slices.Contains(stack.Exposed, variable)
}

// noteVariableChange makes a change of the stored variables count as a commit to the stack. It keeps
// the revision that last changed the stack's files. The argument is the result of updateRunning.
func (c *candidate) noteVariableChange(running map[swarm.StackName]string) {
	old := c.record
	problem, used := running[old.Name]
	if problem != "" {
		c.addFindings([]swarm.Finding{{Rule: changelog.VariablesRule, Class: swarm.Warned, Text: problem}})
	}
	if c.touch != touchNo || old.Applied != nil {
		return
	}
	if c.head.Variables == old.Head.Variables {
		if old.Head.Variables != old.Accepted.Variables { // a refused change is being loaded again
			c.head = withContent(old.Head, c.head)
		}
		return
	}
	c.touch, c.head.Revision = touchYes, old.Head.Revision
	if old.Head.Revision == revisions.Base(old).Revision {
		c.head.Author, c.head.Subject, c.head.Committed = c.variables.By, c.variables.Summary, c.variables.At
		return
	}
	c.head.Author, c.head.Subject, c.head.Committed = old.Head.Author, old.Head.Subject, old.Head.Committed

	// A commit that failed is tried again only if someone sets variables that no other revision uses, and one
	// that an operator rolled back never is.
	mayRepair := !used && !c.variables.Followed && !changelog.HeadRolledBackManually(old) && c.head.Content != old.Head.Content
	if failure := revisions.Failure(old); failure != nil && c.stack != nil && !mayRepair {
		c.problem = failure
	}
}

// variablesLeaveBuildFailed reports whether new variables make no difference to a build that has failed for
// the stack's newest commit. Queueing the commit again would only report that failure a second time.
func (c *candidate) variablesLeaveBuildFailed(view *store.View) bool {
	old := c.record
	failed := old.Problem != nil && old.Problem.Kind == swarm.ProblemBuildFailed
	onlyVariables := c.touch == touchNo && old.Applied == nil && c.head.Variables != old.Head.Variables
	if !failed || !onlyVariables || c.stack == nil || !c.head.Unbuilt {
		return false
	}
	return slices.ContainsFunc(c.stack.Builds, func(request swarm.Build) bool {
		build, _ := view.Build(request.ID)
		return build.State == swarm.BuildFailed && slices.Contains(old.Problem.Builds, request.ID)
	})
}

// retriesVariables reports whether new variables ask for quarantined content of the commit that runs:
// values that an operator had rolled back, or failed ones that are set once more. `gitswarm retry` cannot
// do that, because it deploys the newest commit.
func (c *candidate) retriesVariables() bool {
	old, running := c.record, revisions.Base(c.record).Revision
	isNew := c.head.Variables != old.Head.Variables && c.head.Variables != old.Accepted.Variables
	runs := c.head.Revision == running || c.touch == touchNo && old.Head.Revision == running
	bypassesProblem := c.problem != nil && c.head.Content == old.Accepted.Content // it would roll out at once
	setAgain := c.variables.Repeated || c.head.Content != revisions.Base(old).Content && old.Rollout.Phase != swarm.PhasePaused
	return isNew && runs && !bypassesProblem && slices.ContainsFunc(old.Quarantine, func(q swarm.Quarantined) bool {
		return q.Content == c.head.Content && (q.IsManual() || setAgain)
	})
}

// describeSealed records what plans and inspect may know about a service that is about to be sealed.
func (r *renderer) describeSealed(c *candidate, service *swarm.Service) error {
	if len(service.Task.Env) == 0 || !r.store.Speaks(swarm.VariablesLevel) {
		return nil
	}
	service.Env = make(map[string]swarm.EnvEntry, len(service.Task.Env))
	for name, value := range service.Task.Env {
		service.Env[name] = swarm.EnvEntry{Value: value}
		if c.loaded.SecretEnv(service.Name, name) || c.loaded.HasSecret(value) {
			service.Env[name] = swarm.EnvEntry{Secret: r.blobs.SecretDigest([]byte(name + "\x00" + value))}
		}
	}
	return r.digestSealedRest(service)
}

// digestSealedRest sets SealedRest from the service's complete task spec.
func (r *renderer) digestSealedRest(service *swarm.Service) error {
	if service.Env == nil {
		return nil
	}
	rest := service.Task
	rest.Env, rest.Redact = nil, nil
	_, secret, err := secretspec.Split(rest)
	service.SealedRest = r.blobs.SecretDigest(secret)
	return err
}
