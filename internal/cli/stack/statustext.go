package stack

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	widestProblem = 96 // a problem that is longer does not move the other arrows
	calmShown     = 10 // as many stacks that are healthy and synced are listed without -a
)

// writeStatus prints the page: the cluster in one line, then problems with what
// to type, then the stacks. Those that are healthy and synced are counted
// alone unless all is set or they are few.
func writeStatus(a *cli.App, w io.Writer, page status.Status, all bool) {
	if page.Machine != nil {
		fmt.Fprintln(w, page.Machine.Text)
		return
	}
	if page.Leaderless != nil {
		fmt.Fprintf(w, "%s  → %s\n", a.Paint.Red(page.Leaderless.Text), page.Leaderless.Remedy)
	}
	fmt.Fprintln(w, statusHead(a.Paint, page))
	for _, source := range page.Sources {
		if at := source.NextWindow; at != nil {
			fmt.Fprintf(w, "source %s: the next deployment window opens %s\n", status.SourceLabel(source.ID, source.Environment),
				at.Format("Mon 2006-01-02 15:04 -07:00"))
		}
	}
	writeProblems(w, a.Paint, page.Problems)
	if f := page.FloatingIP; f != nil {
		fmt.Fprintf(w, "\nfloating IP %s   %s   holder: %s   standby: %s\n", f.Address, a.Paint.State(string(f.State)),
			cli.OrDash(f.Holder), cli.OrDash(strings.Join(f.Standby, ", ")))
	}
	if len(page.Stacks) == 0 {
		fmt.Fprintln(w, "\n"+noStacks(page))
		return
	}

	named := slices.ContainsFunc(page.Stacks, func(s status.Stack) bool { return s.Environment != "" })
	row := func(environment string, cells ...string) []string {
		if named {
			return slices.Insert(cells, len(cells)-1, environment)
		}
		return cells
	}
	list := a.Table(row("ENVIRONMENT", "STACK", "RUNTIME", "SYNC", "REVISION", "SERVICES", "REPLICAS", "LAST ROLLOUT")...)
	list.MinWidths[0], list.MinWidths[1], list.MinWidths[2] = 6, len("degraded"), len("rolled-back")
	calm := 0
	for _, stack := range page.Stacks {
		if isCalm(stack) {
			calm++
		}
	}
	hide := !all && calm > calmShown
	for _, stack := range page.Stacks {
		list.MinWidths[0] = max(list.MinWidths[0], len(stack.Name))
		if hide && isCalm(stack) {
			continue
		}
		list.Add(row(cli.OrDash(stack.Environment), stack.Name, string(stack.Runtime), string(stack.Sync), cli.OrDash(cli.ShortRevision(stack.Revision)),
			count(stack.Working), count(stack.Replicas), lastRollout(page.Now, stack))...)
	}
	fmt.Fprintln(w)
	if !hide || calm < len(page.Stacks) {
		list.Write(w)
	}
	if hide {
		fmt.Fprintf(w, "… %d healthy and synced (-a shows them)\n", calm)
	}
	writeVolumes(a, w, page.Now, page.Protected(), all)
	if len(page.Previews) > 0 {
		fmt.Fprintf(w, "\nnot counted: %s in previews → gitswarm preview ls\n", cli.Plural(len(page.Previews), "stack"))
	}
}

func inEnvironment(name string) string {
	if name == "" {
		return ""
	}
	return " in " + name
}

func isCalm(stack status.Stack) bool {
	return stack.Runtime == status.RuntimeHealthy && stack.Sync == status.Synced
}

func noStacks(page status.Status) string {
	if len(page.Sources) == 0 {
		return "no repository is configured yet → gitswarm init --repo URL"
	}
	return "no stacks yet → push a directory with a Compose file, or run gitswarm source inspect " + page.Sources[0].ID
}

// statusHead: "40/40 stacks healthy   3/3 managers   8/9 nodes   git main@3f2c91a seen 12s ago".
func statusHead(paint cli.Palette, page status.Status) string {
	shown := func(c status.Count, text string) string {
		text = count(c) + " " + text
		if !c.Full() {
			return paint.Yellow(text)
		}
		return text
	}
	parts := []string{
		shown(page.Healthy, "stacks healthy"), shown(page.Managers, "managers"), shown(page.Nodes, "nodes"),
	}
	return strings.Join(append(parts, gitHead(page)), "   ")
}

func gitHead(page status.Status) string {
	switch len(page.Sources) {
	case 0:
		return "git: no source"
	case 1:
		source := page.Sources[0]
		if source.Head == "" {
			return "git: not fetched yet"
		}
		return fmt.Sprintf("git %s seen %s", cli.ShortRevision(source.Head), cli.Ago(page.Now, source.Seen))
	}
	oldest := page.Sources[0].Seen
	for _, source := range page.Sources {
		if source.Seen.Before(oldest) {
			oldest = source.Seen
		}
	}
	return fmt.Sprintf("git %d sources seen %s", len(page.Sources), cli.Ago(page.Now, oldest))
}

// brief shortens a problem's text to one line. Unlike [swarm.TaskStatus.Summary], it keeps the whole
// first line, which names the revision and the replica.
func brief(text string) string {
	const longestCause = 80
	first, last := swarm.FirstAndLastLine(text)
	if last == "" && strings.Contains(first, "`gitswarm policy grant ") { // a shortened command would grant more
		return first
	}
	short := cli.FirstLine([]byte(first))
	if at := strings.LastIndex(first, ": "); last == "" && short != first && at > 0 && len(first)-at <= longestCause {
		last = first[at+len(": "):] // a chain of errors ends with its cause
	}
	if last == "" {
		return short
	}
	return strings.TrimSuffix(strings.TrimSuffix(short, "…"), " ") + " … " + cli.FirstLine([]byte(last))
}

// writeProblems prints one line each, with the commands below one another. Consequences are indented.
func writeProblems(w io.Writer, paint cli.Palette, problems []status.Problem) {
	texts := make([]string, len(problems))
	width := 0
	indent := func(p status.Problem) string {
		if p.Cause != "" && slices.ContainsFunc(problems, func(cause status.Problem) bool { return cause.ID == p.Cause }) {
			return "  "
		}
		return ""
	}
	for i, problem := range problems {
		join := ": "
		if problem.Kind == "NODE" {
			join = " "
		}
		texts[i] = status.SourceLabel(problem.Subject, problem.Environment) + join + brief(problem.Text)
		if n := len(indent(problem)) + utf8.RuneCountInString(texts[i]); n <= widestProblem && problem.Command != "" {
			width = max(width, n)
		}
	}
	for i, problem := range problems {
		line := fmt.Sprintf("%s%s  %s", indent(problem), paint.Problem(problem.Kind), texts[i])
		if problem.Command != "" {
			line += strings.Repeat(" ", max(width-len(indent(problem))-utf8.RuneCountInString(texts[i]), 0)) + "  → " + paint.Cyan(problem.Command)
		}
		fmt.Fprintln(w, line)
		if problem.Advice != nil {
			writeOptions(w, paint, problem.Advice.Options)
		}
	}
}

// writeOptions prints the ways out of a problem as a numbered list.
func writeOptions(w io.Writer, paint cli.Palette, options []status.Option) {
	for i, option := range options {
		line := fmt.Sprintf("      %d. %s", i+1, option.Text)
		if option.Command != "" {
			line += "  → " + paint.Cyan(option.Command)
		}
		fmt.Fprintln(w, line)
	}
}

// writeVolumes prints the newest usable copy of each volume. If there are many, it only counts
// those without problems unless all is set.
func writeVolumes(a *cli.App, w io.Writer, now time.Time, volumes []status.Protection, all bool) {
	list := a.Table("VOLUME", "NEWEST COPY", "WHERE", "OFF-SITE", "RESTORED")
	hidden := 0
	var periods []string
	for _, volume := range volumes {
		if !all && len(volumes) > calmShown && len(volume.Problems) == 0 {
			hidden++
			continue
		}
		newest, where, offsite := "none", "-", "-"
		if c := volume.Newest; c != nil {
			newest, where = c.Kind+", "+cli.Ago(now, c.Taken), c.Where
			if c.Complete {
				newest = c.Kind + ", complete"
			}
		}
		if volume.Offsite != nil {
			offsite = cli.Ago(now, volume.Offsite.Taken)
		}
		if window := volume.Window; window != nil && window.From != nil && window.Until != nil {
			const layout = time.DateTime + ".999999 MST"
			from, until := window.WholeSeconds()
			periods = append(periods, fmt.Sprintf("%s can be restored to any time between %s and %s\n",
				volume.Volume, from.Local().Format(layout), until.Local().Format(layout)))
			if volume.Offsite == nil || window.Until.After(volume.Offsite.Taken) {
				offsite = cli.Ago(now, *window.Until)
			}
		}
		list.Add(volume.Volume, newest, where, offsite, restored(now, volume))
	}
	if len(volumes) > 0 {
		fmt.Fprintln(w)
	}
	if hidden < len(volumes) {
		list.Write(w)
		fmt.Fprint(w, strings.Join(periods, ""))
	}
	if hidden > 0 {
		fmt.Fprintf(w, "… %s whose copies have no problems (-a shows them)\n", cli.Plural(hidden, "volume"))
	}
}

// restored returns when a backup of a volume was last restored, be it by a drill.
func restored(now time.Time, volume status.Protection) string {
	switch {
	case volume.NeverRestored && volume.DrillSkipped != "":
		return "own backups never restored; no automatic drill: " + volume.DrillSkipped
	case volume.NeverRestored:
		return "own backups never restored"
	case volume.Verified != nil:
		return cli.Ago(now, *volume.Verified)
	}
	return "-"
}

// lastRollout: "2m ago, refused main@77aa102", "by Ana: raise web to 5".
func lastRollout(now time.Time, stack status.Stack) string {
	rollout := stack.Rollout
	if stack.Removing {
		return "being removed"
	}
	if rollout == nil {
		return "-"
	}
	when := ""
	if rollout.Over != nil {
		when = cli.Ago(now, *rollout.Over)
	}

	switch swarm.Phase(rollout.Phase) {
	case swarm.PhaseRolledBack:
		return fmt.Sprintf("rolled back %[2]s %[1]s", when, cli.ShortRevision(rollout.Revision))
	case swarm.PhaseFailed:
		return fmt.Sprintf("%[2]s failed %[1]s", when, cli.ShortRevision(rollout.Revision))
	case swarm.PhasePaused:
		return "paused at " + cli.ShortRevision(rollout.Revision)
	case swarm.PhaseWaiting:
		return "waiting to deploy " + cli.ShortRevision(rollout.Revision)
	case swarm.PhaseRollingBack:
		return "rolling back " + cli.ShortRevision(rollout.Revision)
	}
	return strings.TrimSpace(when + " " + whose(*rollout))
}

// whose: "by Ana: raise web to 5", or what an operator asked for.
func whose(rollout status.Rollout) string {
	switch {
	case rollout.Operator != "":
		return rollout.Operator
	case rollout.Author != "":
		return fmt.Sprintf("by %s: %s", rollout.Author, rollout.Subject)
	}
	return rollout.Subject
}

func count(c status.Count) string { return fmt.Sprintf("%d/%d", c.Well, c.Of) }

// writeStack prints one stack: what git says, what runs, and why they differ.
func writeStack(a *cli.App, w io.Writer, page status.Status, stack status.Stack, tasks []status.Task) {
	fmt.Fprintf(w, "%s   %s   %s   %s\n", a.Paint.Bold(stack.Name)+inEnvironment(stack.Environment), a.Paint.State(string(stack.Runtime)),
		a.Paint.State(string(stack.Sync)), lastRollout(page.Now, stack))
	writeProblems(w, a.Paint, problemsOf(stack, page.Problems))

	fmt.Fprintf(w, "\nhead      %s\naccepted  %s\nrunning   %s\n", cli.OrDash(cli.ShortRevision(stack.Head)), cli.OrDash(cli.ShortRevision(stack.Accepted)), cli.OrDash(cli.ShortRevision(stack.Running)))
	if p := stack.Problem; p != nil && p.InFindings() {
		stack.Why = strings.TrimSuffix(stack.Why, " "+p.Text)
	}
	if stack.Why != "" {
		fmt.Fprintf(w, "why       %s\n", stack.Why)
	}
	if stack.Problem != nil {
		writeFindings(w, a.Paint, stack.Problem.Findings)
	}
	writeFindings(w, a.Paint, stack.Warnings)

	fmt.Fprintln(w)
	services := a.Table("SERVICE", "RUNTIME", "REPLICAS", "CURRENT", "IMAGE", "PORTS")
	for _, service := range stack.Services {
		services.Add(swarm.ServiceID(service.ID).Name(), string(service.Runtime), count(service.Replicas), count(service.Current),
			cli.OrDash(service.Image), cli.OrDash(strings.Join(service.PortsText(), ", ")))
	}
	services.Write(w)
	writeBuilds(a, w, page.Now, stack.Builds)
	writeStarts(a, w, page.Now, stack.Services)
	writeVolumes(a, w, page.Now, stack.Volumes, true)
	for _, line := range stack.Upgrades {
		fmt.Fprintln(w, "\n"+line)
	}
	if len(tasks) > 0 {
		fmt.Fprintln(w)
		TaskTable(a, page.Now, tasks, false).Write(w)
	}
}

// problemsOf returns the problems of a stack and of its source, with their causes.
func problemsOf(stack status.Stack, all []status.Problem) []status.Problem {
	own := func(p status.Problem) bool {
		owner, _, _ := strings.Cut(p.Subject, "/") // volumes are named STACK/VOLUME
		shared := slices.ContainsFunc(stack.Volumes, func(v status.Protection) bool { return v.Volume == p.Subject })
		return (owner == stack.Name || shared) && p.Kind != "NODE" || string(p.Stack) == stack.Name || p.Subject == stack.Source
	}
	return slices.DeleteFunc(slices.Clone(all), func(p status.Problem) bool {
		return !own(p) && !slices.ContainsFunc(all, func(other status.Problem) bool { return p.ID != "" && other.Cause == p.ID && own(other) })
	})
}

// writeStarts lists the services that start by the clock.
func writeStarts(a *cli.App, w io.Writer, now time.Time, services []status.Service) {
	list := a.Table("SERVICE", "SCHEDULE", "NEXT START", "LAST START", "RESULT")
	some := false
	for _, service := range services {
		starts := service.Starts
		if starts == nil {
			continue
		}
		some = true
		next, last := "-", "-"
		if starts.Next != nil {
			next = "in " + status.Ago(starts.Next.Sub(now))
		}
		if starts.Last != nil {
			last = cli.Ago(now, *starts.Last)
		}
		list.Add(swarm.ServiceID(service.ID).Name(), strings.TrimSpace(starts.Schedule+" "+starts.TimeZone), next, last, cli.OrDash(cmp.Or(starts.Waits, starts.Result)))
	}
	if some {
		fmt.Fprintln(w)
		list.Write(w)
	}
}

// writeFindings prints what is to say about the compose file: "compose.yaml:12: …".
func writeFindings(w io.Writer, paint cli.Palette, findings []status.Finding) {
	for _, finding := range findings {
		place := finding.File
		if finding.Line > 0 {
			place = fmt.Sprintf("%s:%d", finding.File, finding.Line)
		}
		fmt.Fprintf(w, "  %s: %s %s: %s\n", cli.OrDash(place), paint.State(finding.Class), finding.Rule, finding.Text)
	}
}
