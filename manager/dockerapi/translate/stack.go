package translate

import (
	"cmp"
	"maps"
	"slices"
	"time"

	docker "github.com/moby/moby/api/types/swarm"

	"github.com/gitswarm/gitswarm/swarm"
)

// Labels that Docker tools use to identify stacks.
const (
	labelStack = "com.docker.stack.namespace"
	labelImage = "com.docker.stack.image"
)

// Original is the input for translating one stack.
type Original struct {
	Record    swarm.StackRecord
	Current   swarm.Rendered // desired content
	Tasks     []*swarm.Task
	Endpoints []swarm.Endpoint
	Networks  Networks
	Content   func(swarm.Digest) (stack *swarm.Stack, ok bool)
}

// Page is a stack translated to Docker types. All lists are sorted by name.
type Page struct {
	Services []docker.Service // includes ServiceStatus
	Tasks    []TaskRow
	Secrets  []docker.Secret
	Configs  []docker.Config
}

// Page translates the stack.
func (s Original) Page() Page {
	found := s.services()
	page := Page{}
	templates := make(map[swarm.ServiceID]docker.TaskSpec, len(found))
	for _, service := range found {
		id := swarm.NewServiceID(s.Record.Name, service.Name)
		translated := s.service(id, service)
		templates[id] = translated.Spec.TaskTemplate
		page.Services = append(page.Services, translated)
	}
	page.Tasks = s.tasks(found, templates)
	page.Secrets, page.Configs = s.files(found)
	return page
}

// Outline returns the stack's secrets, configs and number of services. It is cheaper than building
// a Page, because it translates neither services nor tasks.
func (s Original) Outline() (services int, secrets []docker.Secret, configs []docker.Config) {
	found := s.services()
	secrets, configs = s.files(found)
	return len(found), secrets, configs
}

// contents yields the stack's definition for each revision that its tasks may be running, starting
// with the current revision.
func (s Original) contents(yield func(*swarm.Stack) bool) {
	rendered := []swarm.Rendered{s.Current, s.Record.Rollout.To, s.Record.Rollout.From, s.Record.Accepted, s.Record.Healthy}
	for _, ended := range s.Record.History {
		rendered = append(rendered, ended.To)
	}
	seen := map[swarm.Digest]bool{"": true}
	for _, r := range rendered {
		if seen[r.Content] {
			continue
		}
		seen[r.Content] = true
		if stack, ok := s.Content(r.Content); ok && !yield(stack) {
			return
		}
	}
}

// services returns the stack's desired services, plus any removed services that still have tasks.
// Docker tools expect to find the service of every task.
func (s Original) services() []swarm.Service {
	missing := make(map[string]bool)
	for _, task := range s.Tasks {
		if isActiveReplica(task) {
			missing[task.Service.Name()] = true
		}
	}
	var found []swarm.Service
	first := true
	for stack := range s.contents {
		for _, service := range stack.WithoutPreStart().Services {
			if first && !s.Record.Removing || missing[service.Name] {
				found = append(found, service)
				delete(missing, service.Name)
			}
		}
		first = false
		if len(missing) == 0 {
			break
		}
	}
	slices.SortFunc(found, func(a, b swarm.Service) int { return cmp.Compare(a.Name, b.Name) })
	return found
}

// isActiveReplica reports whether task is a live replica that is not being stopped.
func isActiveReplica(task *swarm.Task) bool {
	return task.Run == nil && task.Status.State.Live() && task.Desired < swarm.DesiredStop
}

// times returns the stack's creation and update times. These are the start times of its oldest
// retained rollout and of its latest rollout.
func (s Original) times() (created, updated time.Time) {
	created, updated = s.Record.Rollout.Began, s.Record.Rollout.Began
	for _, ended := range s.Record.History {
		if !ended.Began.IsZero() && (created.IsZero() || ended.Began.Before(created)) {
			created = ended.Began
		}
	}
	return created.UTC(), updated.UTC()
}

func (s Original) meta() docker.Meta {
	created, updated := s.times()
	return docker.Meta{Version: docker.Version{Index: s.Record.Version}, CreatedAt: created, UpdatedAt: updated}
}

// withStackLabel returns a copy of labels with the stack label that `docker stack deploy` adds.
func (s Original) withStackLabel(labels map[string]string) map[string]string {
	all := make(map[string]string, len(labels)+2)
	maps.Copy(all, labels)
	all[labelStack] = string(s.Record.Name)
	return all
}
