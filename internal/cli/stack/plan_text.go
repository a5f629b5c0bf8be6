package stack

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// WritePlan prints a summary of plan, followed by its steps grouped by stack.
func WritePlan(a *cli.App, plan control.Plan) {
	subject := "the directory"
	if plan.Revision != "" {
		subject = cli.ShortRevision(plan.Revision)
	}
	if plan.Merged {
		fmt.Fprintf(a.Stdout, "nothing to merge: %s already contains %s\n", cli.ShortRevision(plan.Against), subject)
		return
	}
	if plan.Against != "" {
		subject += ", merged into " + cli.ShortRevision(plan.Against) + ","
	}
	subject += inEnvironment(plan.Environment)
	blocked, unapproved := 0, 0
	for _, stack := range plan.Stacks {
		if p := stack.Problem; p != nil && p.Kind == string(swarm.ProblemApproval) {
			unapproved++
		} else if p != nil {
			blocked++
		}
	}
	switch {
	case blocked == 0 && unapproved > 0:
		fmt.Fprintf(a.Stdout, "%s makes %s, and needs approval for %s\n", subject, cli.Plural(plan.Changes, "change"), cli.Plural(unapproved, "stack"))
	case blocked > 0:
		fmt.Fprintf(a.Stdout, "%s makes %s; %s cannot be rolled out now\n", subject, cli.Plural(plan.Changes, "change"), cli.Plural(blocked, "stack"))
	case plan.Changes == 0:
		fmt.Fprintf(a.Stdout, "%s changes nothing\n", subject)
	default:
		fmt.Fprintf(a.Stdout, "%s makes %s\n", subject, cli.Plural(plan.Changes, "change"))
	}

	if plan.Rules != "" {
		fmt.Fprintf(a.Stdout, "\n%s\n  this change %s; the new rules apply after it is merged into the deployed branch\n", a.Paint.Bold("stack policies"), plan.Rules)
	}
	if plan.Refresh != "" {
		fmt.Fprintf(a.Stdout, "\n%s\n  %s\n", a.Paint.Bold("scheduled refresh"), plan.Refresh)
	}
	if len(plan.PreviewData) > 0 {
		fmt.Fprintf(a.Stdout, "\n%s\n  %s\n", a.Paint.Bold("preview data"), strings.Join(plan.PreviewData, "\n  "))
	}
	if len(plan.Conflicts) > 0 {
		fmt.Fprintf(a.Stdout, "\n%s\n", a.Paint.Bold("conflicts"))
		writeFindings(a.Stdout, a.Paint, plan.Conflicts)
	}
	writePlannedNetworks(a, plan.Networks)
	for _, stack := range plan.Stacks {
		stack.Findings = slices.DeleteFunc(slices.Clone(stack.Findings), func(f status.Finding) bool { return f.Class == string(swarm.Audited) })
		if len(stack.Steps) == 0 && stack.Problem == nil && len(stack.Findings) == 0 {
			continue
		}
		fmt.Fprintf(a.Stdout, "\n%s\n", a.Paint.Bold(stack.Name))
		if len(stack.Files) > 0 {
			fmt.Fprintf(a.Stdout, "  from %s\n", strings.Join(stack.Files, ", "))
		}
		if stack.Problem != nil {
			if !stack.Problem.InFindings() {
				fmt.Fprintf(a.Stdout, "  %s %s\n", a.Paint.Red(stack.Problem.Kind+":"), stack.Problem.Text)
			}
			writeFindings(a.Stdout, a.Paint, stack.Problem.Findings)
		}
		writeFindings(a.Stdout, a.Paint, stack.Findings)
		writeSteps(a, stack.Steps)
		writePorts(a, stack.Ports)
		for _, wait := range stack.Waits {
			fmt.Fprintf(a.Stdout, "  %s\n", wait)
		}
		for _, service := range stack.Interrupted {
			fmt.Fprintf(a.Stdout, "  %s will be unavailable while it is replaced\n", service)
		}
	}
}

// WriteExposure prints what a deployment without a plan must not hide: a stack's warnings, such as
// that of an override file, and its ports.
func WriteExposure(a *cli.App, stack status.Stack) {
	writeFindings(a.Stdout, a.Paint, stack.Warnings)
	for _, service := range stack.Services {
		for _, port := range service.Published {
			writePorts(a, []status.PortChange{{Verb: "open", Service: service.ID, PublishedPort: port}})
		}
	}
}

func writePorts(a *cli.App, changes []status.PortChange) {
	for _, change := range changes {
		text := change.String()
		if change.Verb == "open" && change.Public {
			text = a.Paint.Yellow(text)
		}
		fmt.Fprintf(a.Stdout, "  %s\n", text)
	}
}

func writePlannedNetworks(a *cli.App, networks []control.PlannedNetwork) {
	if len(networks) > 0 {
		fmt.Fprintf(a.Stdout, "\n%s\n", a.Paint.Bold("shared networks"))
	}
	for _, network := range networks {
		if network.Refused != "" {
			fmt.Fprintf(a.Stdout, "  %s %s\n", a.Paint.Red("refused:"), network.Refused)
			continue
		}
		fmt.Fprintf(a.Stdout, "  %-6s  %s  %s\n", network.Verb, network.ID, network.Why)
	}
}

func writeSteps(a *cli.App, steps []control.Step) {
	verbWidth, targetWidth := 0, 0
	for _, step := range steps {
		verbWidth, targetWidth = max(verbWidth, len(step.Verb)), max(targetWidth, len(step.Target))
	}
	for _, step := range steps {
		node := ""
		if name := cmp.Or(step.Hostname, step.Node); name != "" {
			node = "on " + name + ": "
		}
		verb := fmt.Sprintf("%-*s", verbWidth, step.Verb)
		switch step.Verb {
		case "start":
			verb = a.Paint.Green(verb)
		case "stop", "remove":
			verb = a.Paint.Red(verb)
		default:
			verb = a.Paint.Yellow(verb)
		}
		fmt.Fprintf(a.Stdout, "  %s  %-*s  %s%s\n", verb, targetWidth, step.Target, node, step.Why)
	}
}
