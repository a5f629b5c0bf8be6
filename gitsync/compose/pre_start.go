package compose

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/gitswarm/gitswarm/internal/util/boolean"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxPreStartSteps limits the steps of one service.
const maxPreStartSteps = 16

// liftPreStart turns each pre_start step of the merged services into a service of its own, so that
// it is validated and converted like any container. compose-go has already merged the service's
// attributes into the step, except for its volumes.
func (l *loading) liftPreStart(services map[string]any) map[string]*swarm.PreStart {
	steps := map[string]*swarm.PreStart{}
	for _, name := range slices.Sorted(maps.Keys(services)) {
		service, _ := services[name].(map[string]any)
		list, _ := service["pre_start"].([]any)
		delete(service, "pre_start")
		if rule := "services." + name + ".pre_start"; len(list) > maxPreStartSteps {
			l.refuse(l.classes.at(rule), rule, name, "a service can have at most %d steps; combine some in a script", maxPreStartSteps)
			continue
		}
		for i, item := range list {
			keys, _ := item.(map[string]any)
			step := &swarm.PreStart{Service: name, Index: i, InheritsImage: scalar(keys["image"]) == scalar(service["image"])}
			step.PerReplica = l.perReplica(step.Name(), keys["per_replica"])
			defaultImage := strings.ToLower(l.project.Name + "-" + name) // of a service that is built
			steps[step.Name()], services[step.Name()] = step, stepAsService(keys, service, defaultImage)
		}
	}
	return steps
}

func (l *loading) perReplica(step string, value any) bool {
	perReplica, ok := boolean.Parse(scalar(value))
	if !ok && scalar(value) != "" {
		rule := "services." + step + ".per_replica"
		l.refuse(l.classes.at(rule), rule, step, "must be true or false")
	}
	return perReplica
}

func stepAsService(step, service map[string]any, defaultImage string) map[string]any {
	lifted := map[string]any{"image": defaultImage}
	maps.Copy(lifted, step)
	delete(lifted, "per_replica")
	delete(lifted, "pull_policy")
	lifted["x-gitswarm"] = map[string]any{"http": false} // inherited Traefik labels create no routes
	if profiles := service["profiles"]; profiles != nil {
		lifted["profiles"] = profiles
	}
	target := func(mount any) string {
		keys, _ := mount.(map[string]any)
		return path.Clean(scalar(keys["target"]))
	}
	mounts, _ := step["volumes"].([]any)
	inherited, _ := service["volumes"].([]any)
	for _, mount := range inherited {
		if !slices.ContainsFunc(mounts, func(own any) bool { return target(own) == target(mount) }) {
			mounts = append(mounts, mount)
			lifted["volumes"] = mounts
		}
	}
	return lifted
}

// preStartStep converts a lifted step. Its service sorts before it and is already converted.
func (c *conversion) preStartStep(from types.ServiceConfig) (step swarm.Service, err error) {
	step = swarm.Service{Name: from.Name, PreStart: c.steps[from.Name], Mode: swarm.ReplicatedJob, Endpoint: swarm.DNSRR, UnsetEnv: unsetVariables(from)}
	service, _ := c.result.Stack.Service(step.PreStart.Service)
	if step.Task, err = c.task(from); err != nil {
		return step, err
	}
	task := &step.Task
	c.sharedNetwork(task, from)
	c.sharedNamespaces(task, from)
	c.resources(&step, from)
	switch {
	case service.Schedule.Line != "":
		c.refuseKey(service.Name, "pre_start", "a cron job cannot have pre_start steps; run them in its command")
	case task.Beside() != "" && task.Beside() != service.Task.Beside():
		c.refuseKey(service.Name, "pre_start", "a step can share namespaces with %s only if %s does too", task.Beside(), service.Name)
	}

	task.Once, task.Health = &swarm.Once{}, &swarm.Healthcheck{Test: []string{"NONE"}}
	step.Reservations, task.GPUs = swarm.Resources{}, swarm.GPUs{} // the waiting replica holds them
	for i := range task.Networks {
		task.Networks[i] = swarm.Attachment{Network: task.Networks[i].Network} // aliases and addresses belong to replicas
	}
	inherit(&step, service)
	return step, nil
}

// inherit gives a step the settings that its service has outside the container specification.
func inherit(step *swarm.Service, service swarm.Service) {
	step.Line, step.Labels, step.Constraints = service.Line, service.Labels, service.Constraints
	own, limits := &step.Task.Limits, service.Task.Limits
	own.NanoCPUs, own.Memory = cmp.Or(own.NanoCPUs, limits.NanoCPUs), cmp.Or(own.Memory, limits.Memory)
	own.Pids = cmp.Or(own.Pids, limits.Pids)
	if slices.Equal(step.Task.Files, service.Task.Files) { // a reload of these files does not run the step again
		step.OnChange = service.OnChange
	}
	for i, mount := range step.Task.Mounts {
		cover := service.Task.CoverOf(mount.Target) // the service's anonymous volume may have been given a name
		if mount.Anonymous() && cover.Target == mount.Target && cover.Mount != nil && cover.Mount.Kind == mount.Kind {
			step.Task.Mounts[i].Source = cover.Mount.Source
		}
	}
}

// dropInheritedFindings removes what was found in a step only because its service has it too.
func (c *conversion) dropInheritedFindings() {
	if len(c.steps) == 0 {
		return
	}
	found := map[[2]string]bool{}
	for _, f := range c.problems {
		found[[2]string{f.Service, f.Text}] = true
	}
	c.problems = slices.DeleteFunc(c.problems, func(f swarm.Finding) bool {
		step := c.steps[f.Service]
		return step != nil && found[[2]string{step.Service, f.Text}]
	})
}
