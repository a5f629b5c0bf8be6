package api

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

type (
	onStack[T any] struct {
		Stack string `path:"stack" maxLength:"255"`
		Body  T
	}
	someServices struct {
		Services []string `json:"services,omitempty" maxItems:"1000" doc:"defaults to all services of the stack"`
	}
	redeployBody struct {
		Services []string `json:"services,omitempty" maxItems:"1000" doc:"defaults to all services of the stack"`
		Pull     bool     `json:"pull,omitempty" doc:"resolve image tags again"`
		NoCache  bool     `json:"no_cache,omitempty" doc:"build the images again, without the build cache"`
	}
	rollbackBody struct {
		To string `json:"to,omitempty" maxLength:"255" doc:"a change ID or revision from the history; defaults to the previous healthy revision"`

		DryRun bool `json:"dry_run,omitempty" doc:"return the target and the warnings without changing anything"`
	}
	scaleBody struct {
		Replicas map[string]int `json:"replicas" minProperties:"1" maxProperties:"1000" doc:"replica count by service; applies until a revision changes the service"`
		DryRun   bool           `json:"dry_run,omitempty" doc:"return the warnings without changing anything"`
	}
	suspendBody struct {
		Why string `json:"why,omitempty" maxLength:"1024"`
	}
	approveBody struct {
		Plan string `json:"plan" minLength:"1" maxLength:"255"`
	}
)

func (s *Server) stackChangeRoutes(to router) {
	add(to, reading("describe-plan", "/v1/approvals/{plan}", "Describe every stack and risk of a pending plan"), s.describePlan)
	add(to, acting("approve", "/v1/approve", "Approve a pending plan"), withChange(s, s.approve))
	add(to, acting("retry", "/v1/stacks/{stack}/retry", "Retry a failed revision"), withChange(s, s.retry))
	add(to, acting("rollback", "/v1/stacks/{stack}/rollback", "Roll back to an earlier revision"), withChange(s, s.rollback))
	add(to, acting("promote", "/v1/stacks/{stack}/promote", "Promote a canary"), s.promote)
	add(to, acting("expedite", "/v1/stacks/{stack}/expedite", "Deploy a held commit now"), s.expedite)
	add(to, acting("redeploy", "/v1/stacks/{stack}/redeploy", "Redeploy the current revision"), withChange(s, s.redeploy))
	add(to, acting("restart", "/v1/stacks/{stack}/restart", "Perform a rolling restart"), withChange(s, s.restart))
	add(to, acting("scale", "/v1/stacks/{stack}/scale", "Set the number of replicas"), withChange(s, s.scale))
	add(to, acting("stop", "/v1/stacks/{stack}/stop", "Stop all containers of a stack"), s.stopStack)
	add(to, acting("start", "/v1/stacks/{stack}/start", "Start a stopped stack"), s.startStack)
	add(to, acting("suspend", "/v1/stacks/{stack}/suspend", "Suspend rollouts of new revisions"), s.suspend)
	add(to, acting("resume", "/v1/stacks/{stack}/resume", "Resume syncing from the repository"), s.resume)
}

func (s *Server) approve(ctx context.Context, in *struct{ Body approveBody }) (*body[Done], error) {
	if err := s.checkPlanScope(ctx, in.Body.Plan); err != nil {
		return nil, err
	}
	var done Done
	var switched swarm.StackRecord
	for _, record := range s.View().Stacks() {
		if request, found := control.FindSwitch(record, in.Body.Plan); found {
			done.Rollback, done.After, switched = !request.Retry, record.Rollout.ID, record
		}
	}
	stacks, err := s.Rollouts.Approve(ctx, in.Body.Plan, access.By(ctx))
	if err != nil {
		return nil, err
	}
	names := []string{}
	for _, stack := range stacks {
		names = append(names, string(stack))
	}
	done.Text, done.Stacks = fmt.Sprintf("plan %s approved: %s", in.Body.Plan, strings.Join(names, ", ")), names
	if done.Rollback {
		s.addRollbackWarnings(ctx, &done, switched)
	}
	return answer(done)
}

// applyToStack checks that the stack and its services exist, then runs the apply callback. On
// success, it responds with the given text.
func (s *Server) applyToStack(ctx context.Context, name string, services []string, text string, apply func(swarm.StackName) error) (*body[Done], error) {
	stack, err := s.stack(ctx, name, services...)
	if err != nil {
		return nil, err
	}
	if err := apply(stack); err != nil {
		return nil, err
	}
	return answer(Done{Text: text, Stacks: []string{name}})
}

func (s *Server) retry(ctx context.Context, in *stackParam) (*body[Done], error) {
	done, err := s.applyToStack(ctx, in.Stack, nil, fmt.Sprintf("retrying the latest revision of %s", in.Stack),
		func(stack swarm.StackName) error {
			if err := s.checkRetry(stack); err != nil {
				return err
			}
			return s.Rollouts.Retry(ctx, stack, access.By(ctx))
		})
	if err == nil {
		done.Body.Text += s.newerImagesHint(ctx, swarm.StackName(in.Stack))
	}
	return done, err
}

// tagCheckTimeout is how long to wait for registries when checking whether image tags point to
// newer images.
const tagCheckTimeout = 3 * time.Second

// newerImagesHint returns a hint that lists the stack's image tags that now point to a newer image,
// or "" if there are none. The hint is needed because a retry deploys the same image digests as the
// original rollout.
func (s *Server) newerImagesHint(ctx context.Context, stack swarm.StackName) string {
	ctx, cancel := context.WithTimeout(ctx, tagCheckTimeout)
	defer cancel()
	moved, err := s.rollouts().Moved(ctx, stack)
	if err != nil || len(moved) == 0 {
		return "" // an unreachable registry must not fail the request
	}
	return fmt.Sprintf(" with the same images; the registry has a newer %s: run `gitswarm restart %s --pull` to update", status.FirstFew(moved), stack)
}

func (s *Server) rollback(ctx context.Context, in *onStack[rollbackBody]) (*body[Done], error) {
	if in.Body.DryRun {
		return s.planRollback(ctx, in.Stack, in.Body.To)
	}
	var to swarm.Revision
	before, _ := s.View().Stack(swarm.StackName(in.Stack))
	done, err := s.applyToStack(ctx, in.Stack, nil, "", func(stack swarm.StackName) error {
		request, err := s.rollbackRequest(ctx, stack, in.Body.To)
		switch {
		case err != nil:
		case request.Rollout != 0:
			to, err = s.rollouts().RollbackToRollout(ctx, stack, request.Rollout, access.By(ctx))
		default:
			to, err = s.Rollouts.Rollback(ctx, stack, request.To, access.By(ctx))
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	done.Body.Revision = string(to)
	done.Body.Text = fmt.Sprintf("rolling back %s to %s; the newer version of the stack is quarantined", in.Stack, to.Short())
	s.addRollbackWarnings(ctx, &done.Body, before)
	return done, nil
}

// planRollback names the variables that a rollback would take back, and what would stay down.
func (s *Server) planRollback(ctx context.Context, name, to string) (*body[Done], error) {
	stack, err := s.stack(ctx, name)
	if err != nil {
		return nil, err
	}
	request, err := s.rollbackRequest(ctx, stack, to)
	if err != nil {
		return nil, err
	}
	record, _ := s.View().Stack(stack)
	if record.Accepted, err = s.rollouts().PlanRollback(ctx, stack, request); err != nil {
		return nil, err
	}
	return answer(Done{
		Text: fmt.Sprintf("%s would deploy %s", name, record.Accepted.Revision.Short()), Revision: string(record.Accepted.Revision),
		Warnings: slices.Concat(s.restoredValues(ctx, record.Healthy, record.Accepted), s.effectWarnings(ctx, record.Healthy, record)),
	})
}

// rollbackWarnings names a pending commit that will end a rollback without anyone acting.
func rollbackWarnings(record swarm.StackRecord) []string {
	building := record.Problem != nil && record.Problem.Kind == swarm.ProblemBuilding
	if !building && !record.Held() {
		return nil
	}
	return []string{fmt.Sprintf("%s is pending and will replace this rollback; to prevent that, run `gitswarm stack suspend %s` once the rollback is done",
		record.Head.Revision.Short(), record.Name)}
}

func (s *Server) redeploy(ctx context.Context, in *onStack[redeployBody]) (*body[Done], error) {
	return s.applyToStack(ctx, in.Stack, in.Body.Services, servicesText(in.Stack, in.Body.Services)+" being redeployed",
		func(stack swarm.StackName) error {
			if err := s.checkStarted(stack); err != nil {
				return err
			}
			if !in.Body.NoCache {
				return s.Rollouts.Redeploy(ctx, stack, in.Body.Services, in.Body.Pull, access.By(ctx))
			}
			return s.rollouts().Rebuild(ctx, stack, in.Body.Services, in.Body.Pull, access.By(ctx))
		})
}

func (s *Server) restart(ctx context.Context, in *onStack[someServices]) (*body[Done], error) {
	return s.applyToStack(ctx, in.Stack, in.Body.Services, servicesText(in.Stack, in.Body.Services)+" being restarted, one replica at a time",
		func(stack swarm.StackName) error {
			if err := s.checkStarted(stack); err != nil {
				return err
			}
			record, _ := s.View().Stack(stack)
			if reason, remedy := status.RestartRefusal(record); reason != "" {
				return Conflict("restart "+in.Stack+": "+reason, remedy)
			}
			return s.Stacks.Restart(ctx, stack, in.Body.Services, access.By(ctx))
		})
}

func servicesText(stack string, services []string) string {
	if len(services) == 0 {
		return stack + " is"
	}
	if len(services) == 1 {
		return stack + "/" + services[0] + " is"
	}
	return stack + "/" + strings.Join(services, ", "+stack+"/") + " are"
}

// maxReplicas matches the limit for Compose files.
const maxReplicas = 10_000

func (s *Server) scale(ctx context.Context, in *onStack[scaleBody]) (*body[Done], error) {
	var counts []string
	services := slices.Sorted(maps.Keys(in.Body.Replicas))
	for _, service := range services {
		replicas := in.Body.Replicas[service]
		if replicas < 0 || replicas > maxReplicas {
			return nil, Invalid(fmt.Sprintf("invalid replica count %d for %s", replicas, service), fmt.Sprintf("must be from 0 to %d", maxReplicas))
		}
		counts = append(counts, fmt.Sprintf("%s/%s to %d", in.Stack, service, replicas))
	}
	text := fmt.Sprintf("scaled %s until a commit changes the service", strings.Join(counts, ", "))
	if in.Body.DryRun {
		text = in.Stack + " is unchanged"
	}
	var warnings []string
	done, err := s.applyToStack(ctx, in.Stack, services, text,
		func(stack swarm.StackName) error {
			if err := s.checkStarted(stack); err != nil {
				return err
			}
			snap := s.snapshot(ctx, stack)
			record, _ := snap.Record(stack)
			if reason, remedy := snap.ScaleRefusal(record, in.Body.Replicas); reason != "" {
				return Conflict("scale "+in.Stack+": "+reason, remedy)
			}
			for _, finding := range snap.ScaleWarnings(record, in.Body.Replicas) {
				warnings = append(warnings, finding.Text)
			}
			if in.Body.DryRun {
				return nil
			}
			return s.Stacks.Scale(ctx, stack, in.Body.Replicas, access.By(ctx))
		})
	if err == nil {
		done.Body.Warnings = warnings
	}
	return done, err
}

func (s *Server) suspend(ctx context.Context, in *onStack[suspendBody]) (*body[Done], error) {
	reason := cmp.Or(in.Body.Why, "by "+access.By(ctx))
	return s.applyToStack(ctx, in.Stack, nil, fmt.Sprintf("suspended %s: new revisions are not deployed until you run `gitswarm stack resume %s`", in.Stack, in.Stack),
		func(stack swarm.StackName) error { return s.Stacks.Suspend(ctx, stack, reason, access.By(ctx)) })
}
