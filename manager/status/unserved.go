package status

import (
	"cmp"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// defaultProgressDeadline is that of a service which sets none.
const defaultProgressDeadline = 10 * time.Minute

// Unserved is a service that should run, and lacks replicas or is still starting some.
type Unserved struct {
	Service swarm.ServiceID
	Text    string
	Command string

	Starting bool // a task is on its way within its deadline, and none has failed recently
	Blocked  bool // a replica has no node to run on
}

// Unserved lists such services, whatever became of the stacks' newest commits. It ignores previews
// and stopped stacks. Failures after the given time count as recent.
func (s Snapshot) Unserved(recent time.Time) (found []Unserved) {
	s, _ = s.split()
	names := HostNames(s.Nodes)
	for _, r := range s.Stacks {
		if r.Removing || r.IsStopped() || Target(r).Content == "" {
			continue
		}
		content, known := s.ContentOf(Target(r))
		if !known {
			found = append(found, Unserved{
				Service: swarm.NewServiceID(r.Name, "*"), Text: "its definition is missing", Command: "push a commit that changes the stack",
			})
			continue
		}
		for _, service := range content.Services {
			if u, unserved := s.unserved(r, service, recent); unserved {
				u.Text = names.Replace(u.Text)
				found = append(found, u)
			}
		}
	}
	return found
}

func (s Snapshot) unserved(r swarm.StackRecord, service swarm.Service, recent time.Time) (Unserved, bool) {
	u, failed := Unserved{Service: swarm.NewServiceID(r.Name, service.Name)}, false
	tasks := slices.DeleteFunc(slices.Clone(s.Tasks[r.Name]), func(t swarm.Task) bool {
		return t.Service != u.Service || t.Run != nil && !t.IsPreStart()
	})
	for _, t := range tasks {
		switch state := t.Status.State; {
		case !state.Live() && s.lacksDirectory(t):
			u.Blocked = true
		case !state.Live():
			failed = failed || (state == swarm.TaskFailed || state == swarm.TaskRejected) && t.Status.Since.After(recent)
		case t.Desired > swarm.DesiredRun || t.Excused != "":
		case t.Node == "":
			u.Blocked = u.Blocked || t.Status.Message != ""
		case s.there(t.Node) && t.Status.Healthy.IsZero():
			u.Starting = u.Starting || s.Now.Sub(t.Created) < cmp.Or(service.Deadline, defaultProgressDeadline)
		}
	}
	u.Starting = u.Starting && !failed
	count := s.count(r, service, tasks)
	u.Text = cmp.Or(count.message, FirstFew(count.waits), "it is starting")
	u.Command = s.downAction(Service{ID: string(u.Service), Replicas: Count{count.healthy, count.wanted}}).command
	return u, count.runtime() != RuntimeHealthy || count.restarted || u.Starting
}
