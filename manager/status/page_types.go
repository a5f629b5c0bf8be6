package status

import (
	"slices"
	"time"
)

// Runtime is how a stack runs, whatever git says.
type Runtime string

// The runtimes of a stack or service.
const (
	RuntimeHealthy  Runtime = "healthy"  // every wanted replica is healthy
	RuntimeDegraded Runtime = "degraded" // some are not
	RuntimeDown     Runtime = "down"     // none is
	RuntimeUnknown  Runtime = "unknown"  // its nodes have not answered, or nothing was ever accepted
	RuntimeIdle     Runtime = "idle"     // a preview's that nobody asks for: the next request starts it
)

// Sync is how what runs relates to what git says.
type Sync string

// The syncs of a stack.
const (
	Synced     Sync = "synced"
	Rolling    Sync = "rolling"
	RolledBack Sync = "rolled-back" // the newest commit failed: the last healthy revision runs
	Refused    Sync = "refused"     // the newest commit is not a stack, or policy denies it
	Waiting    Sync = "waiting"     // for an approval, or for what is missing
	Suspended  Sync = "suspended"
	Stale      Sync = "stale" // the repository does not answer
	Failed     Sync = "failed"
	Paused     Sync = "paused"
)

// Status is the page of `gitswarm status`.
type Status struct {
	Now      time.Time `json:"now"`
	Index    uint64    `json:"index" doc:"raft index that the page shows"`
	Healthy  Count     `json:"healthy" doc:"stacks"`
	Managers Count     `json:"managers" doc:"those that vote are well"`
	Nodes    Count     `json:"nodes"`
	Sources  []Source  `json:"sources"`
	Problems []Problem `json:"problems" doc:"worst first"`
	Stacks   []Stack   `json:"stacks" doc:"by name"`

	Previews []Stack `json:"previews,omitempty" doc:"stacks of pull requests' previews; nothing else of the page counts them"`

	Machine    *Place      `json:"machine,omitempty" doc:"only where this machine is no manager: the rest is empty then"`
	Leaderless *Leaderless `json:"leaderless,omitempty" doc:"only while no manager leads: the page is stale then"`
}

// Count is how many of how many are well.
type Count struct {
	Well int `json:"well"`
	Of   int `json:"of"`
}

func (c *Count) count(well bool) {
	c.Of++
	if well {
		c.Well++
	}
}

// Full reports whether none is missing.
func (c Count) Full() bool { return c.Well >= c.Of }

// Problem is one line of the page's top: what is wrong, and what to type.
type Problem struct {
	Kind    string `json:"kind" enum:"NODE,GIT,FAIL,DENY,DOWN,ASK,WAIT,HOLD,ROLL"`
	Subject string `json:"subject" doc:"a stack, node or source"`
	Text    string `json:"text"`
	Command string `json:"command,omitempty" doc:"what to type next"`
}

// Stack is a stack as users see it.
type Stack struct {
	Name      string        `json:"name"`
	Source    string        `json:"source"`
	Path      string        `json:"path,omitempty"`
	Runtime   Runtime       `json:"runtime"`
	Sync      Sync          `json:"sync"`
	Revision  string        `json:"revision,omitempty" doc:"what runs, or is being rolled out"`
	Head      string        `json:"head,omitempty" doc:"the newest commit that touched the stack"`
	Accepted  string        `json:"accepted,omitempty"`
	Running   string        `json:"running,omitempty" doc:"the last revision that was wholly healthy"`
	Why       string        `json:"why,omitempty" doc:"why head, accepted and running differ"`
	Services  []Service     `json:"services"`
	Working   Count         `json:"working" doc:"services"`
	Replicas  Count         `json:"replicas"`
	Rollout   *Rollout      `json:"rollout,omitempty" doc:"the current one, or the last"`
	Problem   *StackProblem `json:"problem,omitempty" doc:"why the newest commit is not rolled out"`
	Suspended string        `json:"suspended,omitempty"`
	Removing  bool          `json:"removing,omitempty"`
	Warnings  []Finding     `json:"warnings,omitempty"`

	Preview *PreviewMark `json:"preview,omitempty" doc:"only of a preview's stack"`
}

// Service is a service as users see it.
type Service struct {
	ID       string   `json:"id"`
	Mode     string   `json:"mode"`
	Image    string   `json:"image"`
	Manifest string   `json:"manifest,omitempty"`
	Runtime  Runtime  `json:"runtime"`
	Replicas Count    `json:"replicas"`
	Current  Count    `json:"current" doc:"replicas that run the wanted spec and are healthy"`
	Ports    []string `json:"ports,omitempty"`
	Scaled   bool     `json:"scaled,omitempty" doc:"an operator set the number of replicas"`
	Message  string   `json:"message,omitempty" doc:"why replicas are missing, or not replaced"`
	Starts   *Starts  `json:"starts,omitempty" doc:"of a service that starts by the clock"`

	Unreachable string `json:"unreachable,omitempty" doc:"why some clients cannot reach its healthy replicas"`
}

// Rollout is a rollout that goes on or is over.
type Rollout struct {
	ID       uint64     `json:"id"`
	Phase    string     `json:"phase"`
	Revision string     `json:"revision"`
	From     string     `json:"from,omitempty"`
	Author   string     `json:"author,omitempty"`
	Subject  string     `json:"subject,omitempty"`
	Operator string     `json:"operator,omitempty" doc:"who asked for it, if not a commit"`
	Began    time.Time  `json:"began"`
	Over     *time.Time `json:"over,omitempty"`
	Deadline *time.Time `json:"deadline,omitempty" doc:"when the next replica must be healthy"`
	Why      string     `json:"why,omitempty"`
	FailedBy string     `json:"failedBy,omitempty"`
}

// StackProblem is why the newest commit of a stack is not rolled out.
type StackProblem struct {
	Kind     string    `json:"kind"`
	Text     string    `json:"text"`
	Since    time.Time `json:"since"`
	Plan     string    `json:"plan,omitempty" doc:"what approve takes"`
	Findings []Finding `json:"findings,omitempty"`
}

// InFindings reports whether a finding says the same as the text, with the place.
func (p *StackProblem) InFindings() bool {
	return slices.ContainsFunc(p.Findings, func(f Finding) bool { return f.Text == p.Text })
}

// Finding is one thing to say about a compose file.
type Finding struct {
	Rule    string `json:"rule"`
	Class   string `json:"class"`
	Service string `json:"service,omitempty"`
	File    string `json:"file,omitempty"`
	Line    int    `json:"line,omitempty"`
	Text    string `json:"text"`
}

// Source is a watched repository as users see it.
type Source struct {
	ID          string    `json:"id"`
	URL         string    `json:"url"`
	Branch      string    `json:"branch,omitempty"`
	Path        string    `json:"path,omitempty"`
	Environment string    `json:"environment,omitempty"`
	Head        string    `json:"head,omitempty"`
	Seen        time.Time `json:"seen" doc:"when it last answered"`
	Problem     string    `json:"problem,omitempty"`
	Since       time.Time `json:"since" doc:"when the problem began"`
	Approved    bool      `json:"approved"`
	Suspended   string    `json:"suspended,omitempty"`
	Credential  bool      `json:"credential" doc:"one is kept; it is never shown"`
	Poll        string    `json:"poll,omitempty"`
	Stacks      []string  `json:"stacks"`
	Created     time.Time `json:"created"`
	Discovery   string    `json:"discovery" enum:"all,first-level" doc:"which files are stacks; a source keeps the rule that it was added under"`
	PassedOver  []Finding `json:"passedOver,omitempty" doc:"files that look like stacks and are none, with the reason"`
	Unreported  string    `json:"unreported,omitempty" doc:"why commits have no status on the forge, though gitswarm.yaml asks for it"`
	Unreviewed  string    `json:"unreviewed,omitempty" doc:"why pull requests get no comment or no preview, though gitswarm.yaml asks for it"`

	TraefikLabels []string `json:"traefikLabels,omitempty" doc:"of one source: stacks whose labels for Traefik give no routes until the cluster takes them"`
}
