package fakecluster

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/swarm"
)

// Incident returns Example after the node m3 has died. It ran replicas of several stacks and had the
// volume of the stack store, whose worker now fails its health check with a traceback. That stack
// also has long names, variables and a cron job.
func Incident(ctx context.Context) *Cluster {
	const name, registry = "store", "registry.example.org/commerce/"
	c := Example(ctx)
	c.Run(name, Commit{"c41d9e7", "Cleo", "store: gift cards", []Service{
		{"web", registry + "storefront:2026.12.30-c41d9e7a", 3}, {"worker", registry + "order-worker:2026.12.30-c41d9e7a", 1},
		{"db", "postgres:17.6-bookworm", 1},
	}}, 5*time.Hour)
	c.Connect(name, "checkout.eu-central.store.example.org")
	_, _ = manager{Cluster: c}.ChangeVariables(ctx, name, api.VariablesRequest{Set: map[string]string{"STRIPE_KEY": "", "SMTP_URL": ""}}, "cleo") // cannot fail
	c.mu.Lock()
	c.variables = append(c.variables,
		api.Variable{Stack: name, Name: "DB_PASSWORD", Generated: true, Deployed: true, Changed: time.Now()},
		api.Variable{Stack: name, Name: "REGION", Exposed: true, Public: new("eu-central"), Deployed: true, Changed: time.Now(), By: "cleo"})
	c.mu.Unlock()

	standby, nightly := swarm.StandbyPolicy{Interval: time.Minute}, swarm.Schedule{Line: "15 3 * * *"}
	c.editContent(name, func(content *swarm.Stack) {
		content.Services[0].Standby = &standby // db
		job := swarm.Service{Name: "invoices", Mode: swarm.Replicated, Schedule: nightly, Task: swarm.TaskSpec{Image: registry + "invoices:3"}}
		content.Services = slices.Insert(content.Services, 1, job)
	})

	died := time.Now().Add(-4 * time.Minute)
	c.update(func(s *state) {
		dead, alive := &s.nodes[2], s.nodes[0].ID
		dead.State, dead.Since = swarm.NodeDown, died
		s.updateStack(name, func(r *swarm.StackRecord) {
			r.Due = map[string]swarm.Due{"invoices": {Schedule: nightly, At: time.Now().Add(9 * time.Hour)}}
		})
		s.volumes = []swarm.KeptVolume{{
			ID: swarm.NewVolumeID(name, "data"), Node: dead.ID,
			Standby: swarm.StandbyCopy{Node: alive, Taken: died.Add(-time.Minute), Policy: standby},
		}}
		for _, task := range s.tasks[name] {
			s.updateTask(task.ID, func(t *swarm.Task) {
				switch t.Service.Name() {
				case "db":
					t.Node = dead.ID
				case "worker":
					t.Node, t.Restarts = alive, 3
					t.Status = swarm.TaskStatus{State: swarm.TaskStarting, Since: died, Started: died, Message: "unhealthy: " + traceback}
				}
			})
		}
	})
	return c
}

// traceback has 25 lines.
var traceback = "Traceback (most recent call last):\n" +
	strings.Repeat("  File \"/usr/local/lib/python3.13/site-packages/psycopg/connection.py\", line 117, in connect\n    raise last_ex\n", 11) +
	"    ^^^^^^^^^^^^^\nOSError: no route to db"
