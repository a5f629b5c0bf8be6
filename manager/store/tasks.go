package store

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"github.com/hashicorp/go-memdb"
	"github.com/tidwall/btree"

	"github.com/gitswarm/gitswarm/swarm"
)

// tasks are all tasks, by id, by stack and by node. There may be a million, so
// they are not rows of their own but together one row: trees that two states
// share as far as they agree. A copy costs nothing, and what lies in one that
// was committed is never changed.
type tasks struct {
	byID    *btree.Map[swarm.TaskID, *swarm.Task]
	byStack *btree.BTreeG[member]
	byNode  *btree.Map[swarm.NodeID, []*swarm.Task] // in no order; tasks without a node are not in it
	entered *swarm.Task                             // the last, see enter
}

// member is a task of a stack. A stack's members sort by id.
type member struct {
	stack swarm.StackName
	task  *swarm.Task
}

func (m member) before(other member) bool {
	if m.stack != other.stack {
		return m.stack < other.stack
	}
	return m.task.ID < other.task.ID
}

func newTasks() *tasks {
	return &tasks{
		byID:    new(btree.Map[swarm.TaskID, *swarm.Task]),
		byStack: btree.NewBTreeGOptions(member.before, btree.Options{NoLocks: true}), // one transaction writes, and it writes to a copy
		byNode:  new(btree.Map[swarm.NodeID, []*swarm.Task]),
	}
}

// tasksIn returns the tasks that a transaction sees. They are to be read only.
func tasksIn(txn *memdb.Txn) *tasks {
	row, err := txn.First(tableTasks, byID, tableTasks)
	if err != nil {
		panic(fmt.Sprintf("store: %v", err)) // no such table
	}
	if row == nil {
		return newTasks()
	}
	return row.(*tasks)
}

// copy returns tasks that may be changed without changing these. Of all copies
// of one state at most one becomes a state itself: see listOnNode.
func (t *tasks) copy() *tasks {
	return &tasks{byID: t.byID.Copy(), byStack: t.byStack.Copy(), byNode: t.byNode.Copy()}
}

func (t *tasks) get(id swarm.TaskID) (swarm.Task, bool) {
	task, there := t.byID.Get(id)
	if !there {
		return swarm.Task{}, false
	}
	return *task, true
}

// enter writes a task that nobody else knows yet. What it has in common with
// the one before, as replicas have most of what they are, is kept once: a
// million copies would cost memory, and the garbage collector's time.
func (t *tasks) enter(task swarm.Task) {
	if last := t.entered; last != nil {
		share(&task.Service, last.Service)
		share(&task.Spec, last.Spec)
		share(&task.Revision, last.Revision)
		for i := range min(len(task.Addresses), len(last.Addresses)) {
			share(&task.Addresses[i].Network, last.Addresses[i].Network)
		}
	}
	t.set(&task)
	t.entered = &task
}

// share makes two strings that are equal the same memory.
func share[S ~string](mine *S, other S) {
	if *mine == other {
		*mine = other
	}
}

// put writes a task in the place of the one that has its id.
func (t *tasks) put(task swarm.Task) { t.set(&task) }

func (t *tasks) set(task *swarm.Task) {
	old, _ := t.byID.Set(task.ID, task)
	if old != nil && old.Service.Stack() != task.Service.Stack() {
		t.byStack.Delete(member{old.Service.Stack(), old})
	}
	t.byStack.Set(member{task.Service.Stack(), task})
	t.listOnNode(old, task)
}

func (t *tasks) remove(id swarm.TaskID) {
	if old, there := t.byID.Delete(id); there {
		t.byStack.Delete(member{old.Service.Stack(), old})
		t.listOnNode(old, new(swarm.Task))
	}
}

// listOnNode puts a task on its node's list, in the place of what it was before (nil:
// it is new). A list that earlier states have as well only grows: they do not
// look behind its end as they know it.
func (t *tasks) listOnNode(old, task *swarm.Task) {
	if old != nil && old.Node != "" {
		there, _ := t.byNode.Get(old.Node)
		at := slices.Index(there, old)
		if there = slices.Clone(there); old.Node == task.Node {
			there[at] = task
			t.byNode.Set(old.Node, there)
			return
		}
		if there = slices.Delete(there, at, at+1); len(there) > 0 {
			t.byNode.Set(old.Node, there)
		} else {
			t.byNode.Delete(old.Node)
		}
	}
	if task.Node != "" {
		there, _ := t.byNode.Get(task.Node)
		if len(there) > 0 {
			task.Node = there[0].Node // the same memory
		}
		t.byNode.Set(task.Node, append(there, task))
	}
}

// all yields every task, by id.
func (t *tasks) all(yield func(*swarm.Task) bool) {
	t.byID.Scan(func(_ swarm.TaskID, task *swarm.Task) bool { return yield(task) })
}

// of yields the tasks of a stack, by id.
func (t *tasks) of(stack swarm.StackName) iter.Seq[*swarm.Task] {
	return func(yield func(*swarm.Task) bool) {
		t.byStack.Ascend(member{stack, new(swarm.Task)}, func(m member) bool { return m.stack == stack && yield(m.task) })
	}
}

// on yields the tasks of a node, by id.
func (t *tasks) on(node swarm.NodeID) iter.Seq[*swarm.Task] {
	there, _ := t.byNode.Get(node)
	return slices.Values(slices.SortedFunc(slices.Values(there), func(a, b *swarm.Task) int { return cmp.Compare(a.ID, b.ID) }))
}

// values copies what is yielded.
func values[T any](yielded iter.Seq[*T]) []T {
	pointers := slices.Collect(yielded) // growing a slice of large records would copy each of them several times
	all := slices.Grow([]T(nil), len(pointers))
	for _, value := range pointers {
		all = append(all, *value)
	}
	return all
}
