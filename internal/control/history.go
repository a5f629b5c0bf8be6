package control

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/manager/status"
)

// The default and the greatest number of changes on a page of a stack's history.
const (
	HistoryPage    = 50
	MaxHistoryPage = 1000
)

// RollbackState says whether a stack can be rolled back to an entry of its history.
type RollbackState string

// The rollback states.
const (
	RollbackAvailable  RollbackState = "available"
	RollbackCurrent    RollbackState = "current"    // the stack has this content now
	RollbackExpired    RollbackState = "expired"    // the content is no longer retained
	RollbackUndeployed RollbackState = "undeployed" // the change failed, is open, or deployed nothing
)

// HistoryEntry is what one change did to one stack. The ID of its Rollout is zero if it started none.
type HistoryEntry struct {
	status.Rollout

	Stack   string `json:"stack" doc:"the stack's current name"`
	Change  string `json:"change,omitempty" doc:"such as c-42; absent for a rollout that has no record"`
	Kind    string `json:"kind,omitempty" doc:"how the change was requested, such as commit, variables or rollback"`
	By      string `json:"by,omitempty" doc:"the user, or the commit's author; absent for the cluster itself"`
	Summary string `json:"summary,omitempty"`
	Removes bool   `json:"removes,omitempty" doc:"the change removes the stack"`

	Touched *time.Time `json:"touched,omitempty" doc:"when the change first touched a container of the stack; absent if it has not"`

	Outcome      string        `json:"outcome" enum:"pending,waiting,running,succeeded,failed,rolled-back,superseded"`
	SupersededBy string        `json:"supersededBy,omitempty"`
	Rollback     RollbackState `json:"rollback" enum:"available,current,expired,undeployed"`

	Plan       string     `json:"plan,omitempty" doc:"present if the change needed approval"`
	Risks      []string   `json:"risks,omitempty"`
	ApprovedBy string     `json:"approvedBy,omitempty"`
	Approved   *time.Time `json:"approved,omitempty"`
}

// Name returns what `gitswarm rollback` takes for the entry: "c-42", or "r-7" for a rollout without a record.
func (e HistoryEntry) Name() string { return cmp.Or(e.Change, "r-"+strconv.FormatUint(e.ID, 10)) }

// ParseRolloutName returns the ID in a name such as "r-7".
func ParseRolloutName(name string) (uint64, bool) {
	digits, prefixed := strings.CutPrefix(name, "r-")
	id, err := strconv.ParseUint(digits, 10, 64)
	return id, prefixed && err == nil
}

// ChangeRecord is one commit or command, with all of its stacks.
type ChangeRecord struct {
	ID       string         `json:"id"`
	Kind     string         `json:"kind"`
	By       string         `json:"by,omitempty"`
	Summary  string         `json:"summary,omitempty"`
	Source   string         `json:"source,omitempty"`
	Revision string         `json:"revision,omitempty"`
	Began    time.Time      `json:"began"`
	Ended    *time.Time     `json:"ended,omitempty"`
	Outcome  string         `json:"outcome" doc:"open while that of any stack is, and otherwise the worst"`
	Refusal  string         `json:"refusal,omitempty" doc:"why a commit was refused as a whole"`
	Stacks   []HistoryEntry `json:"stacks"`
}
