package status

import (
	"maps"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// Inspection is the full state of a stack, service or task. Record and Content may gain fields in
// later releases; the other fields are stable.
type Inspection struct {
	Kind    string         `json:"kind" enum:"stack,service,task"`
	Stack   *Stack         `json:"stack,omitempty"`
	Service *Service       `json:"service,omitempty"`
	Tasks   []Task         `json:"tasks,omitempty"`
	Record  map[string]any `json:"record,omitempty" doc:"record as stored in the cluster"`
	Content map[string]any `json:"content,omitempty" doc:"definition as rendered from the repository"`
}

// InspectTask returns the stored record of a task.
func InspectTask(task swarm.Task) Inspection {
	return Inspection{Kind: "task", Record: fieldsOf(task)}
}

// InspectService returns the details of the named service. The content argument is the stack's
// rendered definition.
func (s Snapshot) InspectService(record swarm.StackRecord, content *swarm.Stack, name string) Inspection {
	found := Inspection{Kind: "service"}
	if service, ok := content.Service(name); ok {
		view := s.ServiceOf(record, service, s.Tasks[record.Name])
		found.Service, found.Content = &view, fieldsOf(withoutSecrets(service))
	}
	return found
}

// InspectStack returns the details of a stack. The content argument is the stack's rendered
// definition, which is nil until the first revision is accepted.
func (s Snapshot) InspectStack(record swarm.StackRecord, content *swarm.Stack) Inspection {
	view := s.StackOf(record)
	found := Inspection{Kind: "stack", Stack: &view, Record: fieldsOf(record)}
	if content != nil {
		redacted := *content
		redacted.Services = make([]swarm.Service, 0, len(content.Services))
		for _, service := range content.Services {
			redacted.Services = append(redacted.Services, withoutSecrets(service))
		}
		found.Content = fieldsOf(redacted)
	}
	return found
}

// hidden is the placeholder for an encrypted value. It is the same as in task specs.
const hidden = "(encrypted)"

// withoutSecrets redacts a service's labels and backup commands if the service uses values from
// encrypted files. Labels and backup commands can contain such values too, but they are not stored
// in the encrypted part of the task spec.
func withoutSecrets(service swarm.Service) swarm.Service {
	if !slices.ContainsFunc(service.Task.Files, func(f swarm.File) bool { return f.Target == "" }) {
		return service
	}
	service.Task.Env, service.Env, service.SealedRest = visibleEnv(service), nil, ""
	service.Labels, service.Task.ServiceLabels = redactValues(service.Labels), redactValues(service.Task.ServiceLabels)
	if service.Backup != nil {
		backup := *service.Backup
		for _, command := range []*[]string{&backup.Command, &backup.Restore, &backup.Verify.Command} {
			if len(*command) > 0 {
				*command = []string{hidden}
			}
		}
		if backup.Verify.Query != "" {
			backup.Verify.Query = hidden
		}
		if mask := backup.Mask; mask != nil && len(mask.Command) > 0 {
			backup.Mask = &swarm.MaskPolicy{Command: []string{hidden}, File: mask.File, Input: mask.Input}
		}
		service.Backup = &backup
	}
	return service
}

func redactValues(labels map[string]string) map[string]string {
	labels = maps.Clone(labels)
	for name := range labels {
		labels[name] = hidden
	}
	return labels
}
