package variables

import (
	"bytes"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// A Revision is a loaded stack that has new generated values. Its task specs are not sealed yet.
type Revision struct {
	Stack    *swarm.Stack
	Contents map[string][]byte // of its secrets and configs, by File.Content
	Running  *swarm.Stack      // what it replaces; nil if the stack is new or returns

	// Data describes the data that a service finds in a mount, or returns "" if there is none.
	Data func(service swarm.Service, mount swarm.Mount) string
}

// Lockout returns the existing data that a new value could make inaccessible, or "" if there is none.
//
// A service with data may have been initialized with another password, and a service without data may
// have encrypted the data of others with another key. Neither holds for a service that only gains the
// password of a new one, or of another stack if the value is shared.
func (r Revision) Lockout(value string, shared bool) (data string) {
	users := slices.DeleteFunc(slices.Clone(r.Stack.Services), func(s swarm.Service) bool { return !r.receives(s, value) })
	forNewService := shared || r.Running != nil && slices.ContainsFunc(users, func(s swarm.Service) bool {
		_, runs := r.Running.Service(s.Name)
		return !runs && s.PreStart == nil && r.dataOf(s) == ""
	})
	for _, service := range users {
		old, runs := r.Running.Service(service.Name)
		onlyGains := runs && r.onlyGains(old, service, value)
		if data := r.dataOf(service); data != "" && (!forNewService || !onlyGains) {
			return data
		}
		if !forNewService && !onlyGains {
			data = r.dataOf(r.Stack.Services...)
		}
	}
	return data
}

func (r Revision) dataOf(services ...swarm.Service) string {
	for _, service := range services {
		for _, mount := range slices.Concat(service.Task.Mounts, service.Task.ImageVolumes(service.Image.Volumes)) {
			if data := r.Data(service, mount); data != "" {
				return data
			}
		}
	}
	return ""
}

// places returns the environment variables and the files through which a service gets a value, and
// whether its command has it.
func (r Revision) places(service swarm.Service, value string) (env, files []string, command bool) {
	for name, text := range service.Task.Env {
		if strings.Contains(text, value) {
			env = append(env, name)
		}
	}
	for _, file := range service.Task.Files {
		if bytes.Contains(r.Contents[string(file.Content)], []byte(value)) {
			files = append(files, file.Target)
		}
	}
	arguments := slices.Concat(service.Task.Entrypoint, service.Task.Command)
	return env, files, slices.ContainsFunc(arguments, func(argument string) bool { return strings.Contains(argument, value) })
}

func (r Revision) receives(service swarm.Service, value string) bool {
	env, files, command := r.places(service, value)
	return len(env)+len(files) > 0 || command
}

// onlyGains reports whether a service gets a value only where its running definition has nothing.
func (r Revision) onlyGains(old, next swarm.Service, value string) bool {
	env, files, command := r.places(next, value)
	hadVariable := func(name string) bool {
		name = strings.TrimSuffix(name, "_FILE") // a password may move between NAME and NAME_FILE
		return hasEnv(old, name) || hasEnv(old, name+"_FILE")
	}
	for name, text := range next.Task.Env {
		if slices.Contains(files, text) {
			env = append(env, name)
		}
	}
	hadFile := func(file swarm.File) bool { return slices.Contains(files, file.Target) }
	return !command && !slices.ContainsFunc(env, hadVariable) && !slices.ContainsFunc(old.Task.Files, hadFile)
}

// hasEnv also works for a service whose spec is sealed.
func hasEnv(service swarm.Service, name string) bool {
	_, plain := service.Task.Env[name]
	_, sealed := service.Env[name]
	return plain || sealed
}
