package control

import (
	"context"

	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// PlanRequest selects the commit or directory to compare with the running stacks.
type PlanRequest struct {
	Source      swarm.SourceID  // empty means every source, or the only one
	Ref         string          // branch, tag or commit; empty means the latest fetched commit
	Against     string          // branch that Ref is merged into first; empty for none
	Dir         string          // a directory to plan instead of a commit; removed after the call
	Environment string          // an environment defined in gitswarm.yaml; used with Dir
	Stack       swarm.StackName // empty means every stack
	Profiles    []string        // override each stack's own profiles
	Foreign     bool            // the commit's author is untrusted and may read the result, so no files are decrypted and no new registries are contacted
}

// PlanResult holds the changes that a PlanRequest would cause.
type PlanResult struct {
	Revision swarm.Revision // empty for a directory
	Merge    *PlannedMerge  // nil if the commit is planned as it is
	Stacks   []StackPlan    // sorted by name
	Networks []NetworkPlan  // shared networks that gitswarm.yaml changes
	Rules    string         // changes to the repository's policy rules; empty if none
	Refresh  string         // change of the environment's scheduled refresh; empty if none

	PreviewData []string // what a change of previews.data means; empty if there is none

	Environment string
}

// PlannedMerge describes the merge that was made before a commit was planned.
type PlannedMerge struct {
	Into      swarm.Revision
	Known     bool            // Into already contains the commit, so nothing would change
	Conflicts []swarm.Finding // files with merge conflicts; their stacks have a Problem
	Needs     []string        // paths the plan depends on; a commit to Into that changes one invalidates the plan; a trailing / matches a subtree
}

// NetworkPlan is the planned change to one shared network.
type NetworkPlan struct {
	ID      swarm.NetworkID
	Verb    string // create, change or remove
	Why     string
	Refused string // why the change would be rejected
}

// StackPlan holds the planned changes to one stack.
type StackPlan struct {
	Name     swarm.StackName
	Plan     swarm.Plan      // in Start and Replace steps, Node is the node that the scheduler would choose
	Problem  *swarm.Problem  // why the stack would not be rolled out
	Findings []swarm.Finding // warnings

	Files []string // Compose files, in the order in which they were read
	Ports []status.PortChange

	Interrupted []string // services that are unavailable while they are replaced
	Waits       []string // deployment windows and stacks that the commit would wait for
}

// Planner computes plans with the real reconciler and scheduler.
type Planner interface {
	Plan(context.Context, PlanRequest) (PlanResult, error)
}

// Plan describes what a revision would change.
type Plan struct {
	Revision string         `json:"revision,omitempty"`
	Stacks   []PlannedStack `json:"stacks" doc:"stacks that would change or cannot be deployed, sorted by name"`
	Changes  int            `json:"changes"`

	Environment string `json:"environment,omitempty"`

	Networks []PlannedNetwork `json:"networks,omitempty" doc:"networks changed by gitswarm.yaml"`
	Rules    string           `json:"rules,omitempty" doc:"changes to policy rules, which take effect once they are on the source's branch"`
	Refresh  string           `json:"refresh,omitempty" doc:"change of the environment's scheduled data refresh"`

	PreviewData []string `json:"previewData,omitempty" doc:"if previews.data changes: which data previews get, and which grants or masks are missing"`

	Against   string           `json:"against,omitempty" doc:"revision that the commit was merged into for planning"`
	Merged    bool             `json:"merged,omitempty" doc:"against already contains the commit, so there is nothing to merge"`
	Conflicts []status.Finding `json:"conflicts,omitempty" doc:"files with merge conflicts"`
}

// PlannedNetwork is a planned change to a shared network.
type PlannedNetwork struct {
	ID      string `json:"id"`
	Verb    string `json:"verb" enum:"create,change,remove"`
	Why     string `json:"why,omitempty"`
	Refused string `json:"refused,omitempty" doc:"why the change would be rejected"`
}

// PlannedStack holds the planned changes to one stack.
type PlannedStack struct {
	Name     string               `json:"name"`
	Steps    []Step               `json:"steps"`
	Problem  *status.StackProblem `json:"problem,omitempty" doc:"why the stack would not be rolled out"`
	Findings []status.Finding     `json:"findings,omitempty"`

	Files []string            `json:"files,omitempty" doc:"Compose files that were merged"`
	Ports []status.PortChange `json:"ports,omitempty" doc:"published ports that would be opened or closed"`

	Interrupted []string `json:"interrupted,omitempty" doc:"services that are unavailable while they are replaced"`
	Waits       []string `json:"waits,omitempty" doc:"deployment windows and stacks that the commit would wait for"`
}

// Step is a single change in a Plan.
type Step struct {
	Verb     string `json:"verb"`
	Target   string `json:"target"`
	Node     string `json:"node,omitempty" doc:"node chosen by the scheduler"`
	Hostname string `json:"hostname,omitempty" doc:"hostname of the node"`
	Why      string `json:"why"`
}

// PlanOf converts result to its API representation.
func PlanOf(result PlanResult, of []swarm.Node) Plan {
	nodes := status.Snapshot{Nodes: of}
	plan := Plan{Revision: string(result.Revision), Stacks: []PlannedStack{}, Rules: result.Rules, Environment: result.Environment}
	if merge := result.Merge; merge != nil {
		plan.Against, plan.Merged, plan.Conflicts = string(merge.Into), merge.Known, status.FindingsOf(merge.Conflicts)
	}
	for _, stack := range result.Stacks {
		view := PlannedStack{
			Name: string(stack.Name), Steps: []Step{},
			Problem: status.ProblemOf(stack.Problem), Findings: status.FindingsOf(stack.Findings),
			Interrupted: stack.Interrupted, Waits: stack.Waits, Files: stack.Files, Ports: stack.Ports,
		}
		for _, step := range stack.Plan.Steps {
			view.Steps = append(view.Steps, Step{
				Verb: string(step.Verb), Target: step.Target(), Node: string(step.Node), Hostname: nodes.Hostname(step.Node), Why: step.Why,
			})
		}
		plan.Changes += len(view.Steps)
		plan.Stacks = append(plan.Stacks, view)
	}
	if plan.Refresh = result.Refresh; plan.Refresh != "" {
		plan.Changes++
	}
	if plan.PreviewData = result.PreviewData; len(plan.PreviewData) > 0 {
		plan.Changes++
	}
	for _, network := range result.Networks {
		plan.Networks = append(plan.Networks, PlannedNetwork{ID: string(network.ID), Verb: network.Verb, Why: network.Why, Refused: network.Refused})
		if network.Refused == "" {
			plan.Changes++
		}
	}
	return plan
}
