package status

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/pulllimit"
	"github.com/gitswarm/gitswarm/swarm"
)

// Problem is one condition of the cluster: what is wrong, and what to type. Status, alerts, metrics and the web
// UI all present the same list of problems.
//
// A function that derives a problem sets Code, Subject and Text, and whichever of the optional fields it knows.
// The list fills in ID, Kind and Severity, and Command from Action.
type Problem struct {
	Kind    string `json:"kind" enum:"NODE,GIT,FAIL,DENY,DOWN,WARN,ASK,WAIT,HOLD,ROLL"`
	Subject string `json:"subject" doc:"a stack, node, source, volume or domain"`
	Text    string `json:"text"`
	Command string `json:"command,omitempty" doc:"suggested command to run next"`
	Action  Action `json:"action,omitzero" required:"false" doc:"the command in structured form; absent if it needs a terminal"`

	Environment string `json:"environment,omitempty" doc:"present if the subject is a source"`

	Advice *Advice `json:"advice,omitempty" doc:"present if there are several ways out"`

	ID       string    `json:"id,omitempty" doc:"stays the same for as long as the problem lasts"`
	Code     Code      `json:"code,omitempty" doc:"see the reference of problem codes"`
	Severity Severity  `json:"severity,omitempty" enum:"critical,warning,info"`
	Since    time.Time `json:"since,omitzero" required:"false" doc:"when it began, if the cluster has recorded that"`
	Cause    string    `json:"cause,omitempty" doc:"id of the problem that this one is a consequence of"`

	Stack   swarm.StackName `json:"stack,omitempty" doc:"the stack that it concerns"`
	Service swarm.ServiceID `json:"service,omitempty" doc:"the service that it concerns, as STACK/SERVICE"`
	Node    string          `json:"node,omitempty" doc:"hostname of the node that it concerns"`

	origin       *origin // nil for most codes
	newestCommit bool
}

// origin is what released alerts and metrics need to know about a problem beyond its exported fields. It is
// behind a pointer so that Problem stays comparable.
type origin struct {
	check    DataCheck
	reason   string // in gitswarm_service_problems
	services []swarm.ServiceID
}

// AboutNewestCommit reports whether the problem keeps a stack's newest commit from being rolled out.
func (p Problem) AboutNewestCommit() bool { return p.newestCommit }

// IsDataCheck reports whether the problem is a failing DataCheck.
func (p Problem) IsDataCheck() bool { return p.origin != nil && p.origin.check.Kind != "" }

// Reports reports whether the problem presents a check. Stacks that share a volume share its problems.
func (p Problem) Reports(c DataCheck) bool {
	if !p.IsDataCheck() {
		return false
	}
	own := p.origin.check
	return own.Kind == c.Kind && own.Event == c.Event && own.Volume == c.Volume && own.Target == c.Target && own.Image == c.Image &&
		(own.Stack == c.Stack || c.Volume != "" || c.Image != "")
}

// kindOrder is how bad the kinds of problems are, the worst first.
var kindOrder = []string{"NODE", "GIT", "FAIL", "DENY", "DOWN", "ASK", "WARN", "WAIT", "HOLD", "ROLL"}

// problems derives the list of problems, worst first, each followed by its consequences. A new kind of problem
// needs a code (see define) and a line here.
func (s Snapshot) problems(stacks []Stack) []Problem {
	found := slices.Concat(
		nodeProblems{s}.all(),
		s.healthProblems(),
		s.hostProblems(),
		s.pathProblems(),
		s.mtuProblems(),
		s.certificateProblems(),
		s.overlapProblems(),
		s.floatingIPProblems(),
		s.controllerProblems(),
		s.receiverProblems(),
		s.sourceProblems(),
		s.stackProblems(stacks),
		s.redundancyProblems(),
		s.separateCopyProblems(),
		s.closedRouteProblems(),
		s.failingRequestProblems(),
		s.maintenanceProblems(),
		s.rereadProblems(),
		s.sharingProblems(),
		s.plaintextProblems(),
		s.skippedFileProblems(),
		s.forgeProblems(),
		s.refreshProblems(),
		s.movedTagProblems(),
		s.imageUpdateProblems(),
		s.volumeProblems(),
		s.lostVolumeProblems(),
		s.lostDirectoryProblems(),
		s.awaitedVolumeProblems(),
		s.constraintProblems(),
		s.dataProblems(),
		s.maskProblems(),
		s.strayDataProblems(),
		s.hiddenFileProblems(),
		s.recoveryProblems(),
		s.cronProblems(),
		s.writerProblems(false),
	)
	for i := range found {
		found[i].complete()
	}
	slices.SortStableFunc(found, func(a, b Problem) int {
		return slices.Index(kindOrder, a.Kind) - slices.Index(kindOrder, b.Kind)
	})
	return groupByCause(found)
}

// complete fills in the fields that follow from the others.
func (p *Problem) complete() {
	definition := p.Code.Definition()
	p.ID, p.Kind, p.Severity = problemID(p.Code, p.Subject), definition.Kind, definition.Severity
	if slices.Contains([]Code{codeCommitWaiting, codeBuildBlocked, codeTaskRejected}, p.Code) {
		p.Action = cmp.Or(commandOnly(pulllimit.Command(p.Text)), p.Action)
	}
	p.Command = cmp.Or(p.Action.command, p.Command)
	if p.Service != "" {
		p.Stack = p.Service.Stack()
	}
	if p.Kind == "NODE" && p.Node == "" {
		p.Node = p.Subject
	}
}

// problemID returns the ID of a problem, for the Cause of its consequences.
func problemID(code Code, subject string) string { return string(code) + ":" + subject }

// groupByCause moves each consequence behind its root cause, and points its Cause there. A Cause that is not in
// the list is cleared. Problems with the same code and subject get a number, so that IDs are unique.
func groupByCause(all []Problem) []Problem {
	causes, seen := map[string]string{}, map[string]int{}
	for i := range all {
		p := &all[i]
		if seen[p.ID]++; seen[p.ID] > 1 {
			p.ID = fmt.Sprintf("%s#%d", p.ID, seen[p.ID])
		}
		causes[p.ID] = p.Cause
	}
	consequences := map[string][]Problem{} // by root cause; the roots themselves are under ""
	for _, p := range all {
		root := ""
		for id, depth := p.Cause, 0; depth < maxCauseDepth; depth++ {
			next, listed := causes[id]
			if !listed {
				break
			}
			root, id = id, next
		}
		if _, caused := causes[causes[root]]; caused { // a cycle must not hide its problems
			root = ""
		}
		p.Cause = root
		consequences[root] = append(consequences[root], p)
	}
	var grouped []Problem
	for _, root := range consequences[""] {
		grouped = append(append(grouped, root), consequences[root.ID]...)
	}
	return grouped
}

const maxCauseDepth = 8

func (s Snapshot) sourceProblems() []Problem {
	var found []Problem
	for _, source := range s.Sources {
		if problem, ok := sourceProblem(source, s.Now); ok {
			found = append(found, problem)
		}
		if problem, _, ok := s.readingProblem(source.ID); ok {
			found = append(found, problem)
		}
	}
	return found
}

func sourceProblem(source swarm.Source, now time.Time) (Problem, bool) {
	problem := Problem{Subject: string(source.ID), Action: inspectSource(source.ID)}
	switch {
	case source.Suspended != "":
		problem.Code, problem.Text = codeSourceSuspended, "source suspended: "+source.Suspended
	case source.Status.Problem != "":
		problem.Code, problem.Since = codeSourceUnreadable, source.Status.Since
		problem.Text = source.Status.Problem
		if !source.Status.Since.IsZero() {
			problem.Text = fmt.Sprintf("failing for %s: %s", Ago(now.Sub(source.Status.Since)), source.Status.Problem)
		}
	default:
		return Problem{}, false
	}
	return problem, true
}
