package status

import (
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// SourceOf computes what users see of a source.
func SourceOf(source swarm.Source, stacks []swarm.StackRecord) Source {
	view := Source{
		ID: string(source.ID), URL: source.URL, Branch: source.Branch, Path: source.Path,
		Environment: source.EnvironmentName(), Head: string(source.Status.Head), Seen: source.Status.Seen,
		Problem: source.Status.Problem, Since: source.Status.Since, Approved: source.Approved,
		Suspended: source.Suspended, Credential: source.Credential != "", Stacks: []string{}, Created: source.Created,
		Discovery: discoveries()[source.Discovery], PassedOver: FindingsOf(source.Status.PassedOver),
		Unreported: source.Unreported, Unreviewed: source.Unreviewed,
	}
	if source.Poll > 0 {
		view.Poll = source.Poll.String()
	}
	waits := source.Status.Head == ""
	for _, stack := range stacks {
		if stack.Source == source.ID {
			view.Stacks = append(view.Stacks, string(stack.Name))
			waits = waits || stack.Problem != nil && stack.Problem.Plan != ""
		}
	}
	switch {
	case view.Problem != "":
		view.Sync = Failed
	case view.Suspended != "":
		view.Sync = Suspended
	case waits:
		view.Sync = Waiting
	default:
		view.Sync = Synced
	}
	slices.Sort(view.Stacks)
	return view
}

// discoveries are the names of the rules by which stacks are found.
func discoveries() map[swarm.Discovery]string {
	return map[swarm.Discovery]string{swarm.DiscoverFirstLevel: "first-level", swarm.DiscoverAll: "all"}
}

// DiscoveryOf is the rule of that name.
func DiscoveryOf(name string) (swarm.Discovery, bool) {
	for rule, called := range discoveries() {
		if called == name {
			return rule, true
		}
	}
	return 0, false
}

// ProblemOf shows why the newest commit of a stack is not rolled out, or nil.
func ProblemOf(problem *swarm.Problem) *StackProblem {
	if problem == nil {
		return nil
	}
	var codes []swarm.RiskCode
	for _, risk := range problem.Risks {
		codes = append(codes, risk.Code)
	}
	slices.Sort(codes)
	return &StackProblem{
		Kind: string(problem.Kind), Text: problem.Text, Since: problem.Since,
		Plan: problem.Plan, Findings: FindingsOf(problem.Refuse), Hold: holdOf(problem), RiskCodes: slices.Compact(codes),
	}
}

// FindingsOf shows what there is to say about compose files.
func FindingsOf(findings []swarm.Finding) []Finding {
	var views []Finding
	for _, f := range swarm.GroupWarnings(findings) {
		views = append(views, Finding{
			Rule: f.Rule, Class: string(f.Class), Service: f.Service, File: f.File, Line: f.Line, Text: f.Text,
		})
	}
	return views
}

// warnings leaves out what only rules on trial say.
func warnings(r swarm.StackRecord) []swarm.Finding {
	return slices.DeleteFunc(slices.Clone(r.Warnings), func(f swarm.Finding) bool { return f.Class == swarm.Audited })
}

func optionalTime(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	return &t
}
