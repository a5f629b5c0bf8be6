package page

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/gitswarm/gitswarm/manager/status"
)

// cell is what the overview draws of a task. Most tasks are healthy and asked to run, so
// that this is left out; /v1/tasks has all of it.
type cell struct {
	id      string // random, so that it would be most of the bytes that a page gets
	Slot    int    `json:"slot,omitempty"`
	Node    string `json:"node,omitempty"` // its hostname
	State   string `json:"state,omitempty"`
	Desired string `json:"desired,omitempty"`
	Message string `json:"message,omitempty"`
}

// group has tasks of one service, by slot. It is sent whole when one of them changes.
type group []cell

// groupSlots keeps a change of a service with thousands of replicas small.
const groupSlots = 50

// groupsOf names each group by its service and a number: "shop/web/0".
func groupsOf(tasks []status.Task) map[string]group {
	groups := map[string]group{}
	for _, task := range tasks {
		shown := cell{id: task.ID, Slot: task.Slot, Node: task.Hostname, State: task.State, Desired: task.Desired, Message: task.Message}
		if shown.State == "healthy" {
			shown.State = ""
		}
		if shown.Desired == "run" {
			shown.Desired = ""
		}
		name := task.Service + "/" + strconv.Itoa(task.Slot/groupSlots)
		groups[name] = append(groups[name], shown)
	}
	for _, cells := range groups {
		slices.SortFunc(cells, func(a, b cell) int { return cmp.Or(cmp.Compare(a.Slot, b.Slot), cmp.Compare(a.id, b.id)) })
	}
	return groups
}

func (g group) ids() []string {
	ids := make([]string, len(g))
	for i, task := range g {
		ids[i] = task.id
	}
	return ids
}
