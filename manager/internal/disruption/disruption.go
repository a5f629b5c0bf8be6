// Package disruption applies the disruption budget of quorum groups (package quorum) to operations that
// stop tasks. It builds store commands and proposes none.
//
// Operations run concurrently, and each checks the budget in its own view. A command from this package
// names the tasks that its check relied on, so the store rejects the second of two conflicting ones.
package disruption

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/quorum"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Contents loads a rendered stack. It returns nil for the empty digest.
type Contents = func(context.Context, swarm.Digest) (*swarm.Stack, error)

// BlockedError means that a member cannot be stopped until another one is available.
type BlockedError struct {
	Group           string
	Member, Blocker swarm.Replica

	Unplaced string // why Blocker has no node, if the scheduler has found none
	Drained  string // hostname of the drained node that keeps Blocker's data; only the user can end that
	Down     string // hostname of the node that Blocker ran on, if that is down
}

func (e *BlockedError) Error() string {
	text := fmt.Sprintf("%s cannot stop while %s, another member of quorum group %s, is unavailable", name(e.Member), name(e.Blocker), e.Group)
	if e.Drained != "" {
		return fmt.Sprintf("%s: its data is on %s, which is drained; run `gitswarm node activate %[2]s`", text, e.Drained)
	}
	if e.Unplaced != "" {
		text += ": " + e.Unplaced
	}
	if e.Unplaced != "" && e.Down != "" && !strings.Contains(e.Unplaced, e.Down) {
		text += "; start " + e.Down + ", where it ran, or add a node"
	}
	return fmt.Sprintf("%s; see `gitswarm ps %s`", text, e.Blocker.Service)
}

// Blocked returns the error for a member that waits for another one of its group.
func Blocked(view *store.View, stack quorum.Stack, group string, member, blocker swarm.Replica) *BlockedError {
	e := &BlockedError{Group: group, Member: member, Blocker: blocker}
	for _, task := range stack.Tasks {
		if task.Run == nil && task.Replica() == blocker && task.Node == "" && task.Status.State.Live() && task.Desired <= swarm.DesiredRun {
			e.Unplaced, e.Drained = task.Status.Message, drainedHome(view, stack, blocker)
		}
		if node, _ := view.Node(task.Node); task.Run == nil && task.Replica() == blocker && node.State == swarm.NodeDown {
			e.Down = cmp.Or(node.Description.Hostname, string(node.ID))
		}
	}
	return e
}

// drainedHome returns the hostname of a drained node that has a member's data and is not moving it, or "".
func drainedHome(view *store.View, stack quorum.Stack, member swarm.Replica) string {
	service, found := stack.Accepted.Service(member.Service.Name())
	if !found {
		service, _ = stack.Healthy.Service(member.Service.Name())
	}
	for _, id := range ownership.Mounted(stack.Record.Name, service.Replica(member.Slot).Task) {
		for _, v := range view.CopiesOf(id) {
			node, _ := view.Node(v.Node)
			if v.Current() && v.Slots.Has(member.Slot) && node.Availability == swarm.NodeDrained && !view.HoldOn(v).Relocates() {
				return cmp.Or(node.Description.Hostname, string(node.ID))
			}
		}
	}
	return ""
}

func name(member swarm.Replica) string { return swarm.SlotName(member.Service.Name(), member.Slot) }

// Load returns the state from which a stack's groups are derived. A stack that is missing or being
// removed has no groups.
func Load(ctx context.Context, view *store.View, contents Contents, name swarm.StackName) (stack quorum.Stack, err error) {
	record, found := view.Stack(name)
	if !found || record.Leaves() {
		return stack, nil
	}
	stack.Record = record
	if stack.Accepted, err = contents(ctx, record.Accepted.Content); err == nil {
		stack.Healthy, err = contents(ctx, record.Healthy.Content)
	}
	if err != nil {
		return stack, fmt.Errorf("read stack %s: %w", name, err)
	}
	if r := record.Rollout; r.Phase == swarm.PhaseWaiting && r.Touched.IsZero() && stack.Healthy != nil {
		stack.Accepted = nil // no member joins or leaves before the rollout begins
	}
	stack.Tasks = view.Tasks(name)
	return stack, nil
}

// Up returns a function that reports whether a node is known to be up.
func Up(view *store.View) func(swarm.NodeID) bool {
	return func(id swarm.NodeID) bool {
		node, _ := view.Node(id)
		return node.State == swarm.NodeReady
	}
}

// Check returns a *BlockedError if the budget does not allow the tasks to stop now. Members that are
// given together, such as those that share a copy of a volume, do not block each other.
func Check(ctx context.Context, view *store.View, contents Contents, tasks []swarm.Task) error {
	_, err := Drain(ctx, view, contents, tasks, "")
	return err
}

// Drain returns one command per stack that drains the tasks without counting that as a failure. It
// skips jobs, which exit on their own, and tasks that are already stopping. If Check fails, it returns
// that error and no command. A command fails with store.ErrStale if another operation was faster.
func Drain(ctx context.Context, view *store.View, contents Contents, tasks []swarm.Task, reason string) ([]store.Decide, error) {
	byStack := make(map[swarm.StackName][]swarm.Task)
	for _, task := range tasks {
		byStack[task.Service.Stack()] = append(byStack[task.Service.Stack()], task)
	}
	var decides []store.Decide
	for _, name := range slices.Sorted(maps.Keys(byStack)) {
		record, found := view.Stack(name)
		decide := store.Decide{Decision: swarm.Decision{Stack: name, Version: record.Version}}
		for _, task := range byStack[name] {
			if !task.Job && task.Excused == "" && task.Desired <= swarm.DesiredRun {
				decide.Decision.Desire = append(decide.Decision.Desire, swarm.Desire{Task: task.ID, Desired: swarm.DesiredDrain, Excused: reason})
			}
		}
		if !found || len(decide.Decision.Desire) == 0 {
			continue
		}
		stack, err := Load(ctx, view, contents, name)
		if err != nil {
			return nil, err
		}
		if err := checkStack(view, stack, byStack[name]); err != nil {
			return nil, err
		}
		Guard(stack, &decide)
		decides = append(decides, decide)
	}
	return decides, nil
}

func checkStack(view *store.View, stack quorum.Stack, tasks []swarm.Task) error {
	for _, group := range stack.Groups() {
		for _, task := range tasks {
			if task.Run != nil || !store.Undisturbed(task) || !group.Involves(task.Replica()) {
				continue
			}
			assumed := slices.Clone(stack.Tasks)
			for _, other := range tasks {
				if other.Run == nil && other.Replica() != task.Replica() { // it stops too, so it counts as serving
					other.Desired, other.Reload, other.Status = swarm.DesiredRun, nil, swarm.TaskStatus{State: swarm.TaskHealthy}
					assumed = append(assumed, other)
				}
			}
			if blocker, blocked := group.Blocker(task.Replica(), assumed, Up(view)); blocked {
				return Blocked(view, stack, group.Name, task.Replica(), blocker)
			}
		}
	}
	return nil
}

// Guard makes a decision that stops or reloads a member of a group conditional on the rest of that group
// staying as it is in stack.Tasks. It does not check the budget.
func Guard(stack quorum.Stack, decide *store.Decide) {
	disturbs := make(map[swarm.TaskID]bool)
	for _, desire := range decide.Decision.Desire {
		if desire.Desired > swarm.DesiredRun || desire.Reload != nil {
			disturbs[desire.Task] = true
		}
	}
	if len(disturbs) == 0 {
		return
	}
	for _, group := range stack.Groups() {
		var others []swarm.TaskID
		var affected bool
		for _, task := range stack.Tasks {
			switch {
			case task.Run != nil || !store.Undisturbed(task) || !group.Involves(task.Replica()):
			case disturbs[task.ID]:
				affected = true
			default:
				others = append(others, task.ID)
			}
		}
		if affected {
			decide.Undisturbed = append(decide.Undisturbed, others...)
		}
	}
}
