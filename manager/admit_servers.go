package manager

import (
	"context"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/dbserver"
	"github.com/gitswarm/gitswarm/internal/singlewriter"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// Two database servers never open the same files. Nodes enforce that by holding the second one back. Admission
// refuses such a change first, because it could never finish, and because no node sees all users of a share.

// guardServers refuses the candidates that would run a second server on the files of one of their databases.
func (r *renderer) guardServers(ctx context.Context, p *proposal) error {
	for _, c := range p.candidates {
		if !c.proceeds() || c.stored && !c.changes {
			continue
		}
		conflicts, err := r.serverConflicts(ctx, p.view, c.stack, c.replicasAfter)
		if err != nil {
			return err
		}
		var findings []swarm.Finding
		for _, conflict := range conflicts {
			findings = append(findings, conflict.Refusal(c.place))
		}
		if len(findings) > 0 {
			c.refuse(swarm.ProblemLoad, findings[0].Text, findings...)
		}
	}
	return nil
}

// replicasAfter returns a service's replicas once the candidate is deployed. A scale lasts while its service is unchanged.
func (c *candidate) replicasAfter(service *swarm.Service) int {
	if old, _ := c.before.Service(service.Name); old.Spec != service.Spec || old.Replicas != service.Replicas {
		return service.Replicas
	}
	replicas, _ := c.record.ReplicasOf(service)
	return replicas
}

func (r *renderer) serverConflicts(ctx context.Context, view *store.View, stack *swarm.Stack, replicas func(*swarm.Service) int) ([]singlewriter.Conflict, error) {
	if !slices.ContainsFunc(stack.Services, func(s swarm.Service) bool { return dbserver.ImageOf(&s).Product != "" }) {
		return nil, nil
	}
	whole, err := r.unsealed(ctx, stack)
	if err != nil {
		return nil, err
	}
	return singlewriter.Servers{
		Stack: whole, Replicas: replicas, Nodes: view.Nodes(), Tasks: view.Tasks(stack.Name), Volumes: view.VolumesOwnedBy(stack.Name),
	}.Conflicts(), nil
}

// checkScaledServers returns an error if a scale would start a second server on a database's files.
func (r *renderer) checkScaledServers(ctx context.Context, stack *swarm.Stack, scale map[string]int) error {
	view := r.store.View()
	record, _ := view.Stack(stack.Name)
	current := func(service *swarm.Service) int {
		replicas, _ := record.ReplicasOf(service)
		return replicas
	}
	grows := false
	conflicts, err := r.serverConflicts(ctx, view, stack, func(service *swarm.Service) int {
		replicas, scaled := scale[service.Name]
		if !scaled {
			return current(service)
		}
		grows = grows || replicas > current(service)
		return replicas
	})
	if err != nil || len(conflicts) == 0 || !grows { // scaling down ends a conflict that an earlier release accepted
		return err
	}
	return failure.Conflict(fmt.Sprintf("scale %s: %s", stack.Name, conflicts[0].Text), "")
}

// checkServerRun returns an error if a one-off task would be a second server on the files of a running database.
func (r *renderer) checkServerRun(ctx context.Context, stack reconciler.View, service swarm.Service, spec swarm.TaskSpec) error {
	image, name := dbserver.ImageOf(&service), stack.Record.Name
	if image.Product == "" {
		return nil
	}
	if _, err := r.unseal(ctx, &spec); err != nil {
		return err
	}
	server, _ := dbserver.OfTask(new(spec.OfRun()), image, true)
	for _, task := range stack.Tasks {
		if !task.Status.State.Live() || task.Run != nil {
			continue
		}
		running, _ := placement.ServiceOf(stack, task)
		rival, _ := dbserver.Of(&running)
		files, same := dbserver.Common(server.Files(name), rival.Files(name))
		if same && !files.Varies("Task") && (running.Name == service.Name || server.Rivals(rival)) {
			return failure.Conflict(
				fmt.Sprintf("this would start a second %s server on the files of %s in %s, which corrupts the database", server.Product, task.Service, files),
				fmt.Sprintf("pass a client's command after --, or stop the server first: gitswarm scale %s=0 --wait", task.Service))
		}
	}
	return nil
}
