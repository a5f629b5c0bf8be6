package approval

import (
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// PlanDescription is what users are shown before they approve a plan. The CLI and the web UI add no words to it.
type PlanDescription struct {
	Plan   string             `json:"plan" doc:"the ID that approves it"`
	Stacks []StackDescription `json:"stacks" doc:"every stack that the approval changes"`
}

// StackDescription is one stack's part of a plan.
type StackDescription struct {
	Name  string   `json:"name"`
	Text  string   `json:"text" doc:"what happens to the stack; it begins with the name"`
	Risks []string `json:"risks,omitempty" doc:"every risk and loss that the approval accepts"`
}

// Add describes a stack that deploys a revision, or that is removed if that has no content.
func (d *PlanDescription) Add(stack swarm.StackName, to swarm.Rendered, risks []swarm.Risk) {
	part := StackDescription{Name: string(stack), Text: string(stack) + " is removed"}
	if to.Content != "" {
		part.Text = string(stack) + " deploys " + to.Revision.Short()
	}
	if to.Content != "" && to.Subject != "" {
		part.Text += " (" + to.Subject + ")"
	}
	for _, risk := range risks {
		if !slices.Contains(part.Risks, risk.Text) {
			part.Risks = append(part.Risks, risk.Text)
		}
	}
	d.Stacks = append(d.Stacks, part)
}

// Pending describes a plan that stacks wait for, and reports whether any does.
func Pending(plan string, records []swarm.StackRecord) (PlanDescription, bool) {
	d := PlanDescription{Plan: plan}
	for _, r := range records {
		switch {
		case plan == "":
		case r.Problem != nil && r.Problem.Plan == plan:
			risks := r.Problem.Risks
			if len(risks) == 0 { // see legacyRisks
				risks = []swarm.Risk{{Text: r.Problem.Text}}
			}
			d.Add(r.Name, r.Head, risks)
		case r.Reread != nil && r.Reread.Plan == plan:
			d.Add(r.Name, r.Reread.Head, []swarm.Risk{{Text: r.Reread.Why}})
		}
	}
	return d, len(d.Stacks) > 0
}
