package status

import (
	"cmp"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Task is the API view of a task, as shown by `gitswarm ps`.
type Task struct {
	ID       string     `json:"id"`
	Service  string     `json:"service"`
	Slot     int        `json:"slot,omitempty"`
	Node     string     `json:"node,omitempty"`
	Hostname string     `json:"hostname,omitempty" doc:"hostname of the task's node"`
	State    string     `json:"state" doc:"unknown while the node is down or has left the cluster"`
	Desired  string     `json:"desired"`
	Revision string     `json:"revision"`
	Spec     string     `json:"spec"`
	Image    string     `json:"image,omitempty"`
	Since    time.Time  `json:"since"`
	Created  time.Time  `json:"created"`
	Started  *time.Time `json:"started,omitempty"`
	Ended    *time.Time `json:"ended,omitempty" doc:"absent until the task has reached a final state"`
	Exit     *int       `json:"exit,omitempty"`
	Message  string     `json:"message,omitempty"`
	Excused  string     `json:"excused,omitempty"`
	Pulled   int        `json:"pulled,omitempty" doc:"percent"`
	OOM      bool       `json:"oom,omitempty"`
	Restarts int        `json:"restarts,omitempty" doc:"of its replica after it ended by itself, since the replica was last deployed"`
	Replaces string     `json:"replaces,omitempty"`
	IPs      []string   `json:"ips,omitempty"`
	RunBy    string     `json:"runBy,omitempty" doc:"who started this one-off task with run; absent for replicas"`

	WatchedUntil *time.Time `json:"watchedUntil,omitempty" doc:"end of the monitor period; the rollout then continues if the task is still healthy"`
}

// TasksOf returns the API views of tasks, in the same order.
func (s Snapshot) TasksOf(tasks []swarm.Task) []Task {
	images, names := s.images(tasks), HostNames(s.Nodes)
	records := map[swarm.StackName]*swarm.StackRecord{}
	for _, task := range tasks {
		records[task.Service.Stack()] = nil
	}
	for i := range s.Stacks {
		if _, needed := records[s.Stacks[i].Name]; needed {
			records[s.Stacks[i].Name] = &s.Stacks[i]
		}
	}
	views := []Task{}
	for _, task := range tasks {
		view, record := s.taskOf(task), records[task.Service.Stack()]
		if record == nil {
			record = &swarm.StackRecord{}
		}
		view.WatchedUntil = optionalTime(s.monitorDeadline(record, task))
		view.Image, view.Message = images[specOf(task)], withNextRun(s, record, task, names.Replace(task.Status.Message))
		views = append(views, view)
	}
	return views
}

// specOf returns the digest of the service spec that a task was created from.
func specOf(task swarm.Task) swarm.Digest {
	if task.Run != nil && !task.IsPreStart() {
		return task.Run.Of
	}
	return task.Spec
}

func (s Snapshot) taskOf(task swarm.Task) Task {
	view := Task{
		ID: string(task.ID), Service: string(task.Service), Slot: task.Slot,
		Node: string(task.Node), State: task.ObservedState(s.NodeState(task.Node) == swarm.NodeReady), Desired: task.Desired.String(),
		Revision: string(task.Revision), Spec: string(task.Spec),
		Since: task.Status.Since, Created: task.Created, Started: optionalTime(task.Status.Started),
		Exit: task.Status.Exit, Excused: task.Excused,
		Pulled: task.Status.Pulled, OOM: task.Status.OOM, Restarts: task.Restarts, Replaces: string(task.Replaces),
	}
	if !task.Status.State.Live() {
		view.Ended = &task.Status.Since
	}
	if task.Run != nil {
		view.RunBy = cmp.Or(task.Run.By, task.Run.Step, "schedule")
	}
	if task.ForRestore() {
		view.RunBy = "restore " + task.Run.Restore
	}
	if task.Node != "" {
		view.Hostname = s.listedHostname(task.Node)
	}
	for _, address := range task.Addresses {
		view.IPs = append(view.IPs, address.IP)
		if v6 := s.IPv6[address.Network].Address(address); v6.IsValid() {
			view.IPs = append(view.IPs, v6.String())
		}
	}
	return view
}

// images returns the image of each task, keyed by the digest of the task's spec. It loads the
// stack's accepted revision first, because most tasks belong to it. Other revisions are loaded only
// until all images are found.
func (s Snapshot) images(tasks []swarm.Task) map[swarm.Digest]string {
	images, missing := map[swarm.Digest]string{}, map[swarm.StackName]map[swarm.Digest]bool{}
	for _, task := range tasks {
		stack := task.Service.Stack()
		if missing[stack] == nil {
			missing[stack] = map[swarm.Digest]bool{}
		}
		missing[stack][specOf(task)] = true
	}
	for i := range s.Stacks {
		record := &s.Stacks[i]
		if len(missing[record.Name]) == 0 {
			continue
		}
		revisions := []swarm.Rendered{record.Accepted, record.Healthy, record.Rollout.To, record.Rollout.From}
		for _, ended := range record.History {
			revisions = append(revisions, ended.To)
		}
		for _, rendered := range revisions {
			if len(missing[record.Name]) == 0 {
				break
			}
			content, _ := s.contentWithSteps(rendered)
			if content == nil {
				continue
			}
			for _, service := range content.Services {
				images[service.Spec] = service.Task.Image
				delete(missing[record.Name], service.Spec)
			}
		}
	}
	return images
}

// RunningTask picks the best task in which to run a command or start a connectivity check. It
// returns nil if no task is running. Healthy tasks are preferred to starting ones. Among equals, it
// prefers a task that is not being stopped.
func RunningTask(tasks []swarm.Task) (best *swarm.Task) {
	for i, task := range tasks {
		if !task.Status.State.Running() {
			continue
		}
		if best == nil || task.Status.State > best.Status.State ||
			(task.Status.State == best.Status.State && task.Desired < best.Desired) {
			best = &tasks[i]
		}
	}
	return best
}
