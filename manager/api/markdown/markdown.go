// Package markdown renders a plan as a pull request comment. Text that comes from the stacks is
// untrusted, so it appears only in code spans and code blocks. Forges do not interpret markup,
// mentions or links there.
package markdown

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/prose"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	maxCommentBytes = 60_000 // GitHub rejects comments longer than 65,536 characters
	maxBlockBytes   = 20_000 // limit for one code block, such as a stack's changes
)

// Plan renders a plan as Markdown, with one section per stack. Stacks that do not fit within the
// comment size limit are omitted, and a final line gives their number.
func Plan(plan control.Plan) string {
	var comment strings.Builder
	comment.WriteString(summary(plan))
	sections := []string{conflicts(plan.Conflicts), networks(plan.Networks)}
	if plan.Rules != "" {
		sections = append(sections, "Policy rule changes take effect after they are merged into the source's branch: "+inlineCode(plan.Rules)+"\n")
	}
	if plan.Refresh != "" {
		sections = append(sections, "**Scheduled refresh:** "+inlineCode(plan.Refresh)+"\n")
	}
	if len(plan.PreviewData) > 0 {
		sections = append(sections, "**Preview data**\n\n"+codeBlock("", plan.PreviewData))
	}
	for _, stack := range plan.Stacks {
		stack.Findings = slices.DeleteFunc(slices.Clone(stack.Findings), func(f status.Finding) bool { return f.Class == string(swarm.Audited) })
		sections = append(sections, section(stack))
	}

	sections = slices.DeleteFunc(sections, func(s string) bool { return s == "" })
	for i, section := range sections {
		if comment.Len()+len(section) > maxCommentBytes {
			fmt.Fprintf(&comment, "\n%s not shown; run `gitswarm plan` to see all.\n", prose.Plural(len(sections)-i, "stack"))
			break
		}
		comment.WriteString("\n" + section)
	}
	return comment.String()
}

func summary(plan control.Plan) string {
	subject, changed, blocked, unapproved := "This directory", 0, 0, 0
	if plan.Revision != "" {
		subject = inlineCode(swarm.Revision(plan.Revision).Short())
	}
	if plan.Merged {
		return "Nothing to merge: " + inlineCode(swarm.Revision(plan.Against).Short()) + " already contains " + subject + ".\n"
	}
	if plan.Against != "" {
		subject += ", merged into " + inlineCode(swarm.Revision(plan.Against).Short()) + ","
	}
	for _, stack := range plan.Stacks {
		if len(stack.Steps) > 0 {
			changed++
		}
		if needsApproval(stack) {
			unapproved++
		} else if stack.Problem != nil {
			blocked++
		}
	}

	text := subject + " changes nothing."
	if plan.Changes > 0 {
		text = fmt.Sprintf("%s makes **%s** in %s.", subject, prose.Plural(plan.Changes, "change"), prose.Plural(changed, "stack"))
	}
	if changed == 0 && (plan.Refresh != "" || len(plan.PreviewData) > 0) {
		text = fmt.Sprintf("%s makes **%s**.", subject, prose.Plural(plan.Changes, "change"))
	}
	if blocked > 0 {
		text += fmt.Sprintf(" **%s cannot be rolled out.**", prose.Plural(blocked, "stack"))
	}
	if unapproved > 0 {
		text += fmt.Sprintf(" **It needs approval for %s.**", prose.Plural(unapproved, "stack"))
	}
	return text + "\n"
}

func needsApproval(stack control.PlannedStack) bool {
	return stack.Problem != nil && stack.Problem.Kind == string(swarm.ProblemApproval)
}

func conflicts(all []status.Finding) string {
	if len(all) == 0 {
		return ""
	}
	return "**Conflicts**\n\n" + codeBlock("", findings(all))
}

func networks(planned []control.PlannedNetwork) string {
	var lines []string
	for _, network := range planned {
		line := fmt.Sprintf("%s %s %s: %s", diffMarkers[network.Verb], network.Verb, network.ID, network.Why)
		if network.Refused != "" {
			line = "  rejected: " + network.Refused
		}
		lines = append(lines, line)
	}
	if len(lines) == 0 {
		return ""
	}
	return "**Shared networks**\n\n" + codeBlock("diff", lines)
}

// section renders one stack of a plan. It returns "" if there is nothing to report.
func section(stack control.PlannedStack) string {
	if len(stack.Steps) == 0 && stack.Problem == nil && len(stack.Findings) == 0 {
		return ""
	}
	text := "**" + inlineCode(stack.Name) + "**\n\n"
	if len(stack.Files) > 0 {
		text += "From " + inlineCode(strings.Join(stack.Files, ", ")) + "\n\n"
	}
	if stack.Problem != nil {
		reasons := findings(stack.Problem.Findings)
		if !stack.Problem.InFindings() {
			reasons = append([]string{stack.Problem.Kind + ": " + stack.Problem.Text}, reasons...)
		}
		heading := "This stack cannot be rolled out"
		if needsApproval(stack) {
			heading = "This stack will wait for approval"
		}
		text += heading + ":\n\n" + codeBlock("", reasons) + "\n"
	}
	if len(stack.Findings) > 0 {
		text += codeBlock("", findings(stack.Findings)) + "\n"
	}
	if len(stack.Steps) > 0 {
		text += codeBlock("diff", append(ports(stack.Ports), changes(stack.Steps)...))
	}
	if len(stack.Waits) > 0 {
		text += "\n" + codeBlock("", stack.Waits)
	}
	for _, service := range stack.Interrupted {
		text += "\n" + inlineCode(service) + " will be unavailable while it is replaced.\n"
	}
	return strings.TrimRight(text, "\n") + "\n"
}

func findings(all []status.Finding) []string {
	var lines []string
	for _, f := range all {
		location := f.File
		if f.Line > 0 {
			location = fmt.Sprintf("%s:%d", f.File, f.Line)
		}
		lines = append(lines, fmt.Sprintf("%s: %s %s: %s", cmp.Or(location, "-"), f.Class, f.Rule, f.Text))
	}
	return lines
}

// diffMarkers maps the verb of a plan step to a diff line prefix, which determines the line's color
// on the forge.
var diffMarkers = map[string]string{
	"start": "+", "create": "+", "build": "+", "open": "+",
	"stop": "-", "remove": "-", "close": "-",
	"replace": "!", "reload": "!", "adjust": "!", "change": "!",
}

// ports formats port changes as diff lines. They come first, so that a long block never cuts them off.
func ports(all []status.PortChange) (lines []string) {
	for _, change := range all {
		lines = append(lines, diffMarkers[change.Verb]+" "+change.String())
	}
	return lines
}

// changes formats plan steps as diff lines. Replicas of a service that change in the same way share
// one line.
func changes(steps []control.Step) []string {
	var lines []string
	for len(steps) > 0 {
		first, service := steps[0], serviceOf(steps[0].Target)
		same := slices.IndexFunc(steps, func(s control.Step) bool {
			return s.Verb != first.Verb || s.Why != first.Why || serviceOf(s.Target) != service
		})
		if same < 0 {
			same = len(steps)
		}

		line := cmp.Or(diffMarkers[first.Verb], " ") + " " + first.Verb + " " + service
		if same > 1 {
			line += ", " + prose.Plural(same, "replica")
		}
		if on := nodes(steps[:same]); on != "" {
			line += " on " + on
		}
		lines = append(lines, line+": "+first.Why)
		steps = steps[same:]
	}
	return lines
}

func nodes(steps []control.Step) string {
	var names []string
	for _, step := range steps {
		if name := cmp.Or(step.Hostname, step.Node); name != "" {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return strings.Join(slices.Compact(names), ", ")
}

// serviceOf strips the replica suffix from a step target such as "shop/web.2" or "shop/web@n1".
func serviceOf(target string) string {
	service, _, _ := strings.Cut(target, "@")
	if i := strings.LastIndexByte(service, '.'); i > 0 && strings.Trim(service[i+1:], "0123456789") == "" {
		service = service[:i]
	}
	return service
}

// codeBlock renders lines as a fenced code block. The fence is longer than any run of backticks in
// the lines, so they cannot close it.
func codeBlock(language string, lines []string) string {
	var text strings.Builder
	for i, line := range lines {
		if text.Len()+len(line) > maxBlockBytes {
			fmt.Fprintf(&text, "  %s not shown\n", prose.Plural(len(lines)-i, "line"))
			break
		}
		text.WriteString(printable(line) + "\n")
	}
	fence := strings.Repeat("`", max(3, longestBacktickRun(text.String())+1))
	return fence + language + "\n" + text.String() + fence + "\n"
}

// inlineCode renders text as a code span.
func inlineCode(text string) string {
	text = printable(text)
	fence := strings.Repeat("`", longestBacktickRun(text)+1)
	if strings.HasPrefix(text, "`") || strings.HasSuffix(text, "`") {
		text = " " + text + " "
	}
	return fence + text + fence
}

// longestBacktickRun returns the length of the longest run of backticks in text.
func longestBacktickRun(text string) (maxRun int) {
	run := 0
	for _, r := range text {
		if r != '`' {
			run = 0
			continue
		}
		run++
		maxRun = max(maxRun, run)
	}
	return maxRun
}

// printable replaces newlines and other non-printable characters with spaces.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return ' '
		}
		return r
	}, text)
}
