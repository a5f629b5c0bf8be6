package status

import (
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Runtime is how a stack runs, whatever git says.
type Runtime string

// The runtimes of a stack or service.
const (
	RuntimeHealthy  Runtime = "healthy"  // every wanted replica is healthy
	RuntimeDegraded Runtime = "degraded" // some are not
	RuntimeDown     Runtime = "down"     // it serves nothing
	RuntimeUnknown  Runtime = "unknown"  // its nodes have not answered, or nothing was ever accepted
	RuntimeIdle     Runtime = "idle"     // a preview's that nobody asks for: the next request starts it
	RuntimeStopped  Runtime = "stopped"  // by `gitswarm stop`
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
	Stale      Sync = "stale" // the repository does not answer, or its newest commit is still being read
	Failed     Sync = "failed"
	Paused     Sync = "paused"
	Detached   Sync = "detached" // its source was removed

	Building    Sync = "building"     // the images of the newest commit are being built
	BuildFailed Sync = "build-failed" // they could not be built, so nothing was changed
)

// Status is the page of `gitswarm status`.
type Status struct {
	Now      time.Time `json:"now"`
	Index    uint64    `json:"index" doc:"Raft index that this status reflects"`
	Healthy  Count     `json:"healthy" doc:"stacks"`
	Managers Count     `json:"managers" doc:"voting managers count as healthy"`
	Nodes    Count     `json:"nodes"`
	Sources  []Source  `json:"sources"`
	Problems []Problem `json:"problems" doc:"most severe first"`
	Stacks   []Stack   `json:"stacks" doc:"sorted by name"`

	Previews []Stack `json:"previews,omitempty" doc:"stacks of pull request previews; excluded from all other fields"`

	StateBackups []StateBackup `json:"stateBackups,omitempty" doc:"backups of the cluster's own state, by backup target"`

	Images []ImageCopies `json:"images,omitempty" doc:"built and pushed images that stacks use"`

	Machine    *Place      `json:"machine,omitempty" doc:"present only if this host is not a manager; all other fields are then empty"`
	Leaderless *Leaderless `json:"leaderless,omitempty" doc:"present only while there is no leader; the status is then stale"`

	FloatingIP *FloatingIP `json:"floatingIp,omitempty"`

	briefWaits []Problem // see writerProblems
}

// Protected returns the protected volumes of all stacks. A shared volume appears once.
func (s Status) Protected() []Protection {
	var all []Protection
	seen := map[string]bool{}
	for _, stack := range s.Stacks {
		for _, volume := range stack.Volumes {
			if !seen[volume.Volume] {
				all, seen[volume.Volume] = append(all, volume), true
			}
		}
	}
	return all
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

// Stack is a stack as users see it.
type Stack struct {
	Name      string        `json:"name"`
	Source    string        `json:"source"`
	Path      string        `json:"path,omitempty"`
	Runtime   Runtime       `json:"runtime"`
	Sync      Sync          `json:"sync"`
	Revision  string        `json:"revision,omitempty" doc:"revision that is running or being rolled out"`
	Head      string        `json:"head,omitempty" doc:"newest commit that changed the stack"`
	Accepted  string        `json:"accepted,omitempty"`
	Running   string        `json:"running,omitempty" doc:"last revision that was fully healthy"`
	Why       string        `json:"why,omitempty" doc:"why the head, accepted and running revisions differ"`
	Services  []Service     `json:"services"`
	Working   Count         `json:"working" doc:"services"`
	Replicas  Count         `json:"replicas"`
	Rollout   *Rollout      `json:"rollout,omitempty" doc:"current or most recent rollout"`
	Problem   *StackProblem `json:"problem,omitempty" doc:"why the newest commit is not rolled out"`
	Suspended string        `json:"suspended,omitempty"`
	Removing  bool          `json:"removing,omitempty"`
	Detached  bool          `json:"detached,omitempty" doc:"its source was removed, so no commit is deployed"`
	Warnings  []Finding     `json:"warnings,omitempty"`

	Environment string `json:"environment,omitempty" doc:"environment of the stack's source"`

	Stopped *Stopped `json:"stopped,omitempty" doc:"present only while the stack is stopped"`

	Builds []Build `json:"builds,omitempty" doc:"builds of the newest revision"`

	URLs []string `json:"urls,omitempty" doc:"of its HTTP routes"`

	Preview *PreviewMark `json:"preview,omitempty" doc:"present only for preview stacks"`

	Volumes  []Protection `json:"volumes,omitempty" doc:"volumes with backups, a standby copy or a restore"`
	Upgrades []string     `json:"upgrades,omitempty" doc:"major upgrades of PostgreSQL that can still be undone, and how"`

	KV bool `json:"kv,omitempty" doc:"the stack has keys or can use the key-value store"`

	Actions []ActionKind `json:"actions,omitempty" enum:"start,retry,resume,restart,update-images,scale,suspend,rollback,stop" doc:"the operations that apply in its current state"`
	Next    Action       `json:"next,omitzero" required:"false" doc:"what it needs from an operator, if anything"`
}

// Service is a service as users see it.
type Service struct {
	ID       string   `json:"id"`
	Mode     string   `json:"mode"`
	Image    string   `json:"image"`
	Manifest string   `json:"manifest,omitempty"`
	Runtime  Runtime  `json:"runtime"`
	Replicas Count    `json:"replicas"`
	Current  Count    `json:"current" doc:"healthy replicas that run the desired spec"`
	Ports    []string `json:"ports,omitempty"`
	Scaled   bool     `json:"scaled,omitempty" doc:"an operator set the number of replicas"`
	Message  string   `json:"message,omitempty" doc:"why replicas are missing or have not been replaced"`
	Starts   *Starts  `json:"starts,omitempty" doc:"schedule and last result; present only for cron jobs"`

	Published []PublishedPort `json:"published,omitempty" doc:"the ports with the addresses that they listen on"`

	Unreachable string `json:"unreachable,omitempty" doc:"why some clients cannot reach its healthy replicas"`

	Updates []ImageUpdate `json:"updates,omitempty" doc:"newer versions that x-gitswarm.update has found, highest first"`
}

// Rollout is a rollout that goes on or is over.
type Rollout struct {
	ID       uint64     `json:"id"`
	Phase    string     `json:"phase"`
	Revision string     `json:"revision"`
	From     string     `json:"from,omitempty"`
	Author   string     `json:"author,omitempty"`
	Subject  string     `json:"subject,omitempty"`
	Operator string     `json:"operator,omitempty" doc:"who requested the rollout, unless a commit triggered it"`
	Began    time.Time  `json:"began"`
	Over     *time.Time `json:"over,omitempty"`
	Deadline *time.Time `json:"deadline,omitempty" doc:"when the next replica must be healthy"`
	Why      string     `json:"why,omitempty"`
	FailedBy string     `json:"failedBy,omitempty"`

	Analyses []Analysis `json:"analyses,omitempty" doc:"request counts and canaries, by service"`
	Evidence string     `json:"evidence,omitempty" doc:"summary of the analyses that did not fail"`

	PreStart []PreStartResult `json:"preStart,omitempty" doc:"the last success and the last failure of each pre_start step"`

	Built []string `json:"built,omitempty" doc:"in the history: services whose images were built from this revision"`
}

// StackProblem is why the newest commit of a stack is not rolled out.
type StackProblem struct {
	Kind     string    `json:"kind"`
	Text     string    `json:"text"`
	Since    time.Time `json:"since"`
	Plan     string    `json:"plan,omitempty" doc:"plan ID to pass to approve"`
	Findings []Finding `json:"findings,omitempty"`

	Hold *Hold `json:"hold,omitempty"`

	RiskCodes []swarm.RiskCode `json:"riskCodes,omitempty" doc:"kinds of risks that need approval, such as hidden-data"`
}

// InFindings reports whether the findings say the same as the text, with the place.
func (p *StackProblem) InFindings() bool {
	rest := p.Text
	for _, f := range p.Findings {
		if f.Text == p.Text {
			return true
		}
		if line, more, _ := strings.Cut(rest, "\n"); strings.HasPrefix(line, f.File+":") && strings.HasSuffix(line, ": "+f.Text) {
			rest = more // the Compose loader writes a line for each finding
		}
	}
	return rest == "" && p.Text != ""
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
	Seen        time.Time `json:"seen" doc:"when the repository last responded"`
	Problem     string    `json:"problem,omitempty"`
	Since       time.Time `json:"since" doc:"when the problem began"`
	Sync        Sync      `json:"sync" enum:"synced,waiting,suspended,failed" doc:"waiting for its first commit, an approval, or a commit to be read"`
	Approved    bool      `json:"approved"`
	Suspended   string    `json:"suspended,omitempty"`
	Credential  bool      `json:"credential" doc:"a credential is stored; it is never shown"`
	Poll        string    `json:"poll,omitempty"`
	Stacks      []string  `json:"stacks"`
	Created     time.Time `json:"created"`
	Discovery   string    `json:"discovery" enum:"all,first-level" doc:"rule for discovering stacks; fixed when the source is added"`
	PassedOver  []Finding `json:"passedOver,omitempty" doc:"files that look like stacks but were skipped, with the reason"`
	Unreported  string    `json:"unreported,omitempty" doc:"why commit statuses are not posted to the forge although gitswarm.yaml enables them"`
	Unreviewed  string    `json:"unreviewed,omitempty" doc:"why pull requests get no comment or preview although gitswarm.yaml enables them"`

	TraefikLabels []string `json:"traefikLabels,omitempty" doc:"stacks whose Traefik labels create no routes until the cluster enables them; only when a single source is requested"`

	NextWindow *time.Time `json:"nextWindow,omitempty" doc:"in the status: when the next deployment window opens, unless one is open"`
}
