package fakecluster

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/swarm"
)

// Commit is a revision of a stack.
type Commit struct {
	ID, Author, Subject string
	Services            []Service
}

// Service describes a service in a Commit.
type Service struct {
	Name, Image string
	Replicas    int
}

func (c *Cluster) render(name swarm.StackName, commit Commit) swarm.Rendered {
	content := swarm.Stack{Name: name}
	for _, service := range commit.Services {
		task := swarm.TaskSpec{Image: service.Image, Manifest: codec.DigestBytes([]byte(service.Image))}
		spec, err := codec.Digest(task)
		if err != nil {
			panic(err) // the spec is built by this package
		}
		content.Services = append(content.Services, swarm.Service{
			Name: service.Name, Task: task, Spec: spec, Mode: swarm.Replicated, Replicas: service.Replicas,
			Update: swarm.RolloutPolicy{Parallelism: 1, Monitor: c.Monitor},
		})
	}
	slices.SortFunc(content.Services, func(a, b swarm.Service) int { return cmp.Compare(a.Name, b.Name) })
	id := (commit.ID + fmt.Sprintf("%x", sha256.Sum256([]byte(commit.ID))))[:40] // as incompressible as a real commit hash
	return swarm.Rendered{
		Revision: swarm.NewRevision("main", id), Content: c.put(content), Author: commit.Author, Subject: commit.Subject, Committed: time.Now(),
	}
}

// Run adds a healthy stack whose rollout finished age ago.
func (c *Cluster) Run(name swarm.StackName, commit Commit, age time.Duration) {
	to, ended := c.render(name, commit), time.Now().Add(-age)
	c.update(func(s *state) {
		s.updateStack(name, func(r *swarm.StackRecord) {
			r.Head, r.Accepted, r.Healthy = to, to, to
			r.Rollout = swarm.Rollout{ID: 1, To: to, Phase: swarm.PhaseHealthy, Began: ended.Add(-20 * time.Second), Over: ended}
			r.History = []swarm.Ended{{ID: 1, To: to, Phase: swarm.PhaseHealthy, Began: ended.Add(-20 * time.Second), Over: ended}}
		})
		for _, service := range commit.Services {
			for slot := 1; slot <= service.Replicas; slot++ {
				task := c.newTask(s, name, service, slot, to, 1)
				task.Created, task.Desired = ended, swarm.DesiredRun
				task.Status = swarm.TaskStatus{State: swarm.TaskHealthy, Since: ended, Started: ended, Healthy: ended}
				s.tasks[name] = append(slices.Clip(s.tasks[name]), task)
			}
		}
		s.event("rollout", name, to.Revision.Short()+" became healthy")
	})
}

// newTask returns a task assigned to a node in round-robin order. c.mu must be held.
func (c *Cluster) newTask(s *state, name swarm.StackName, service Service, slot int, rendered swarm.Rendered, rollout uint64) swarm.Task {
	c.count++
	id := swarm.NewServiceID(name, service.Name)
	spec, _ := codec.Digest(swarm.TaskSpec{Image: service.Image, Manifest: codec.DigestBytes([]byte(service.Image))})
	return swarm.Task{
		ID: swarm.TaskID(fmt.Sprintf("%s.%d.%06x", id, slot, c.count*7919)), Service: id, Slot: slot, Spec: spec,
		Node: s.nodes[c.count%len(s.nodes)].ID, Revision: rendered.Revision, Rollout: rollout, Created: time.Now(), Touched: time.Now(), Desired: swarm.DesiredRun,
	}
}

// Push simulates a rolling update to the given commit, one replica at a time. If a service's image
// ends in "broken", its replica exits and the stack is rolled back.
func (c *Cluster) Push(ctx context.Context, name swarm.StackName, commit Commit) {
	to, began := c.render(name, commit), time.Now()
	var rollout uint64
	c.update(func(s *state) {
		s.updateStack(name, func(r *swarm.StackRecord) {
			r.Head, r.Accepted, r.Problem = to, to, nil
			rollout = r.Rollout.ID + 1
			r.Rollout = swarm.Rollout{ID: rollout, From: r.Healthy, To: to, Phase: swarm.PhaseProgressing, Began: began, Touched: began}
		})
		s.event("rollout", name, to.Revision.Short()+" is being rolled out")
	})
	phase, reason := swarm.PhaseHealthy, ""
	for _, service := range commit.Services {
		for slot := 1; slot <= service.Replicas && reason == ""; slot++ {
			if reason = c.replace(ctx, name, service, slot, to, rollout); ctx.Err() != nil {
				return
			}
		}
	}
	if reason != "" {
		phase = swarm.PhaseRolledBack
	}
	ended := time.Now()
	c.update(func(s *state) {
		s.updateStack(name, func(r *swarm.StackRecord) {
			r.Rollout.Phase, r.Rollout.Over, r.Rollout.Why = phase, ended, reason
			r.Rollout.FailedBy, _, _ = strings.Cut(reason, " ")
			r.History = append([]swarm.Ended{{ID: rollout, To: to, Phase: phase, Began: began, Over: ended, Why: reason}}, r.History...)
			r.History = r.History[:min(len(r.History), swarm.HistoryLimit)]
			if phase == swarm.PhaseHealthy {
				r.Healthy = to
				return
			}
			r.Quarantine = []swarm.Quarantined{{Content: to.Content, Revision: to.Revision, Why: reason}}
		})
		s.event("rollout", name, fmt.Sprintf("%s: %s %s", to.Revision.Short(), phase, reason))
	})
}

// replace simulates replacing one replica. It returns the reason for a failure, or "" on success.
func (c *Cluster) replace(ctx context.Context, name swarm.StackName, service Service, slot int, to swarm.Rendered, rollout uint64) string {
	var task swarm.Task
	var previous swarm.TaskID
	c.update(func(s *state) {
		task = c.newTask(s, name, service, slot, to, rollout)
		for _, old := range s.tasks[name] {
			if old.Service == task.Service && old.Slot == slot && old.Status.State == swarm.TaskHealthy {
				previous = old.ID
			}
		}
		task.Replaces = previous
		s.tasks[name] = append(slices.Clip(s.tasks[name]), task)
	})
	setStatus := func(status swarm.TaskStatus) {
		status.Since = time.Now()
		c.update(func(s *state) { s.updateTask(task.ID, func(t *swarm.Task) { t.Status = status }) })
	}
	pause := func(d time.Duration) { _ = sleep.For(ctx, d) }
	for percent := 20; percent < 100; percent += 20 {
		setStatus(swarm.TaskStatus{State: swarm.TaskPreparing, Pulled: percent})
		pause(c.Pull / 4)
	}
	setStatus(swarm.TaskStatus{State: swarm.TaskStarting, Started: time.Now()})
	pause(c.Pull / 4)
	c.Log(task.ID, "listening on :8080")
	if strings.HasSuffix(service.Image, "broken") {
		code := 1
		c.Log(task.ID, "panic: connect to db:5432: password authentication failed for user \"shop\"")
		setStatus(swarm.TaskStatus{State: swarm.TaskFailed, Exit: &code, Message: "exited 1 after 2s", Cause: swarm.CauseContent})
		return swarm.SlotName(service.Name, slot) + " exited 1 after 2s"
	}
	setStatus(swarm.TaskStatus{State: swarm.TaskHealthy, Started: time.Now(), Healthy: time.Now()})
	pause(c.Monitor)
	if previous != "" {
		c.update(func(s *state) {
			s.updateTask(previous, func(t *swarm.Task) {
				t.Desired, t.Status = swarm.DesiredRemove, swarm.TaskStatus{State: swarm.TaskStopped, Since: time.Now()}
			})
		})
	}
	return ""
}

// Hold makes the given commit the stack's newest, and blocks its rollout with the given problem.
func (c *Cluster) Hold(name swarm.StackName, commit Commit, problem swarm.Problem) {
	head := c.render(name, commit)
	problem.Since = time.Now().Add(-3 * time.Minute)
	c.update(func(s *state) {
		s.updateStack(name, func(r *swarm.StackRecord) { r.Head, r.Problem = head, &problem })
		s.event("stack", name, head.Revision.Short()+" is held: "+problem.Text)
	})
}

// Route adds an HTTP route from host to service.
func (c *Cluster) Route(service swarm.ServiceID, host string) {
	route := swarm.Route{Name: service.Name(), Rule: swarm.RouteRule{Match: swarm.MatchHost, Values: []string{host}}, Plain: true, TLS: true, Port: 8080}
	c.update(func(s *state) {
		s.endpoints = append(slices.Clip(s.endpoints), swarm.Endpoint{Service: service, Routes: []swarm.Route{route}})
	})
}

// Preview adds a preview of a stack that expires in three days.
func (c *Cluster) Preview(name string, base swarm.StackName, commit Commit) {
	stack := swarm.StackName(name+"-") + base
	c.Run(stack, commit, time.Minute)
	c.update(func(s *state) {
		s.updateStack(stack, func(r *swarm.StackRecord) {
			r.Source, r.Preview = "", &swarm.Preview{Name: name, Source: source, Until: time.Now().Add(72 * time.Hour)}
		})
	})
}

// MarkDown marks a node as down.
func (c *Cluster) MarkDown(hostname string) {
	c.update(func(s *state) {
		for i := range s.nodes {
			if s.nodes[i].Description.Hostname == hostname {
				s.nodes[i].State, s.nodes[i].Since = swarm.NodeDown, time.Now()
			}
		}
	})
}

// Log appends a line to a task's log.
func (c *Cluster) Log(task swarm.TaskID, text string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lines = append(c.lines, swarm.LogLine{Task: task, At: time.Now(), Text: []byte(text), Stderr: strings.HasPrefix(text, "panic")})
}

// Tasks returns the IDs of a stack's tasks.
func (c *Cluster) Tasks(name swarm.StackName) (ids []swarm.TaskID) {
	for _, task := range c.view().tasks[name] {
		ids = append(ids, task.ID)
	}
	return ids
}
