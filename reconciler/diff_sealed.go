package reconciler

import (
	"cmp"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// taskFields is like fields for the task specs of two services. If a spec has a secret part, it
// names the environment variables that differ instead of only that part.
func taskFields(from, to swarm.Service) string {
	before, after := from.Task, to.Task
	if from.Spec == to.Spec || from.Env == nil && to.Env == nil || !describesEnv(from) || !describesEnv(to) {
		return fields(before, after)
	}
	before.Env, after.Env = comparableEnv(from), comparableEnv(to)
	if from.SealedRest == to.SealedRest || from.Env == nil || to.Env == nil {
		before.Files = slices.DeleteFunc(slices.Clone(before.Files), isSecretPart)
		after.Files = slices.DeleteFunc(slices.Clone(after.Files), isSecretPart)
	}
	return cmp.Or(fields(before, after), fields(from.Task, to.Task))
}

func isSecretPart(file swarm.File) bool { return file.Target == "" }

// describesEnv is false for a service that an earlier version sealed.
func describesEnv(service swarm.Service) bool {
	return service.Env != nil || len(service.Task.Env) == 0 || !slices.ContainsFunc(service.Task.Files, isSecretPart)
}

func comparableEnv(service swarm.Service) map[string]string {
	if service.Env == nil {
		return service.Task.Env
	}
	env := make(map[string]string, len(service.Env))
	for name, entry := range service.Env {
		env[name] = entry.Value + string(entry.Secret)
	}
	return env
}
