package fakecluster

import (
	"context"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/swarm"
)

// FailCronJob adds a stack with a cron job, report, whose last run printed the message and failed.
func (c *Cluster) FailCronJob(name swarm.StackName, message string) {
	job := swarm.Service{Name: "report", Mode: swarm.Replicated, Schedule: swarm.Schedule{Line: "15 3 * * *"}}
	rendered := swarm.Rendered{Content: c.put(swarm.Stack{Name: name, Services: []swarm.Service{job}})}
	service, due := swarm.NewServiceID(name, job.Name), time.Now().Add(-time.Hour)
	run := swarm.Task{
		ID: swarm.TaskID(service + ".run.5e1f"), Service: service, Node: "node-0001", Created: due, Job: true, Desired: swarm.DesiredStop,
		Run: &swarm.Run{Due: due}, Status: swarm.TaskStatus{State: swarm.TaskFailed, Since: due, Message: message},
	}
	c.update(func(s *state) {
		s.tasks[name] = []swarm.Task{run}
		s.updateStack(name, func(r *swarm.StackRecord) {
			r.Head, r.Accepted, r.Healthy = rendered, rendered, rendered
			r.Rollout = swarm.Rollout{ID: 1, To: rendered, Phase: swarm.PhaseHealthy}
			r.Due = map[string]swarm.Due{job.Name: {Schedule: job.Schedule, At: due.Add(24 * time.Hour)}}
		})
	})
	c.Log(run.ID, message)
}

func (c manager) Audit(_ context.Context, event swarm.Event) error {
	c.update(func(s *state) {
		event.Index, event.At = s.index, time.Now()
		s.events = append(slices.Clip(s.events), event)
	})
	return nil
}

func (c manager) OutdatedImages(context.Context, swarm.StackName, bool) ([]api.OutdatedImage, error) {
	return slices.Clone(c.Resources.Images), nil
}

func (c manager) SigningKey(context.Context) (string, error) { return "", nil }

// Resources are lists that the API serves as they are. Set them before calling Server.
type Resources struct {
	Images  []api.OutdatedImage
	Backups []swarm.Backup
	Secrets []api.Secret

	Restores []swarm.Restore
}

// Aliases, because an embedded field cannot have the name of a method.
type (
	backupAPI = api.Backups
	secretAPI = api.Secrets
)

// lists serves Resources. It supports no changes.
type lists struct {
	backupAPI
	secretAPI
	resources Resources
}

func (l lists) Backups() []swarm.Backup   { return l.resources.Backups }
func (l lists) Restores() []swarm.Restore { return l.resources.Restores }
func (l lists) Secrets() []api.Secret     { return l.resources.Secrets }
