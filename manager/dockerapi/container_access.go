package dockerapi

import (
	"context"
	"net/http"
	"sync"

	docker "github.com/moby/moby/api/types/swarm"

	"github.com/gitswarm/gitswarm/manager/dockerapi/translate"
	"github.com/gitswarm/gitswarm/swarm"
)

type callerKey struct{}

// ForStack returns a read-only handler for the containers of a stack that has the docker-api grant.
// For other stacks, the handler denies access to logs and hides the fields that may contain
// passwords.
//
// The caller must determine which stack a connection comes from, and must not trust the request for
// this.
func (s *Server) ForStack(stack swarm.StackName) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			writeError(w, httpErrorf(http.StatusForbidden, "containers have read-only access to the Docker API: %s is only available to operators, on the node's local socket", r.Method))
			return
		}
		s.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), callerKey{}, stack)))
	})
}

// callerStack returns the stack of the container that sent the request, or "" for an operator.
func (r *request) callerStack() swarm.StackName {
	stack, _ := r.Context().Value(callerKey{}).(swarm.StackName)
	return stack
}

// authorizeLogs returns an error if a container requests the logs of another stack.
func (r *request) authorizeLogs(stack swarm.StackName) error {
	if r.confined() {
		service, _ := r.Context().Value(serviceKey{}).(swarm.ServiceID)
		grant := swarm.Grant{Stack: service.Stack(), Service: swarm.DeclaredService(service.Name()), Rule: "docker-api"}
		return httpErrorf(http.StatusForbidden, "reading logs needs a grant: run `%s`", grant.Command())
	}
	if caller := r.callerStack(); caller != "" && caller != stack {
		return httpErrorf(http.StatusForbidden, "containers of stack %s cannot read the logs of stack %s", caller, stack)
	}
	return nil
}

// redactFor returns the stacks as a container of the calling stack may see them. All stacks except
// the caller's own are redacted.
func redactFor(caller swarm.StackName, stacks []*cachedStack) []*cachedStack {
	if caller == "" {
		return stacks
	}
	visible := make([]*cachedStack, 0, len(stacks))
	for _, p := range stacks {
		if p.name != caller {
			p = p.redacted()
		}
		visible = append(visible, p)
	}
	return visible
}

// lazyRedacted returns a function that returns the redacted copy of the stack, which is shown to
// containers of other stacks. The copy is built on first use.
func (p *cachedStack) lazyRedacted() func() *cachedStack {
	return sync.OnceValue(func() *cachedStack {
		redacted := *p
		redacted.services, redacted.tasks = nil, nil
		for _, service := range p.services {
			clone := service.value
			clone.Spec.TaskTemplate = translate.Redact(clone.Spec.TaskTemplate)
			if clone.UpdateStatus != nil {
				update := *clone.UpdateStatus
				update.Message = string(update.State)
				clone.UpdateStatus = &update
			}
			redacted.services = append(redacted.services, &entry[docker.Service]{clone, encode(withoutStatus(clone))})
		}
		for _, task := range p.tasks {
			clone := task.value
			clone.Spec = translate.Redact(clone.Spec)
			clone.Status.Message = string(clone.Status.State) // the message may contain health check output
			if clone.Status.Err != "" {
				clone.Status.Err = string(clone.Status.State)
			}
			redacted.tasks = append(redacted.tasks, &entry[translate.TaskRow]{clone, encode(clone.Task)})
		}
		return &redacted
	})
}
