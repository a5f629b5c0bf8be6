package dispatcher

import (
	"slices"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// withPreview tells the reverse proxy about the preview that a stack belongs to, if any.
func withPreview(view *store.View, stack swarm.StackName, parts stackParts) stackParts {
	record, _ := view.Stack(stack)
	if record.Preview == nil {
		return parts
	}
	preview, found := view.PreviewEnvironment(record.Preview.Source, record.Preview.Name)
	if !found { // it is being removed
		return parts
	}
	assigned := assignedPreview(preview, record)
	assigned.Access = previewAccess(view, preview)
	stopped := assigned
	stopped.Phase, stopped.Command = string(previewenv.Stopped), "gitswarm status "+string(stack)
	for i, service := range parts.services {
		switch replicas, scaled := record.Scale[service.ID.Name()]; {
		case len(service.Routes) == 0:
		case scaled && replicas == 0:
			parts.services[i].Preview = &stopped
		default:
			parts.services[i].Preview = &assigned
		}
	}
	return parts
}

// assignedPreview describes a preview to the visitors of one of its stacks.
func assignedPreview(preview previewenv.Preview, stack swarm.StackRecord) swarm.AssignedPreview {
	state := previewenv.StateOf(stack)
	whole := preview.State()
	lacksData := whole.Cause == previewenv.LoadingData || whole.Cause == previewenv.NoData
	if state.Phase == previewenv.Starting || lacksData { // it may be waiting for another stack
		state = whole
	}
	assigned := swarm.AssignedPreview{
		Stack: stack.Name, Source: preview.Source, Name: preview.Name, Commit: stack.Head.Revision.Commit(), Phase: string(state.Phase),
	}
	switch {
	case lacksData:
		assigned.Command = "gitswarm preview inspect " + preview.Name
	case state.Cause == changelog.Building, state.Cause == changelog.BuildFailed:
		assigned.Command = "gitswarm logs --build " + string(state.Stack)
	case state.Phase == previewenv.Failed, state.Phase == previewenv.Stopped:
		assigned.Command = "gitswarm status " + string(state.Stack)
	}
	return assigned
}

// addPreviewStacks adds the stacks whose swarm.AssignedPreview may have changed with the given ones.
func addPreviewStacks(view *store.View, touched store.Touched, stacks map[swarm.StackName]bool) {
	if touched.Hosts {
		for _, record := range view.Previews() {
			stacks[record.Name] = true
		}
		return
	}
	for _, stack := range touched.Stacks {
		if record, _ := view.Stack(stack); record.Preview != nil {
			preview, _ := view.PreviewEnvironment(record.Preview.Source, record.Preview.Name)
			for _, member := range preview.Stacks {
				stacks[member.Name] = true
			}
		}
	}
}

// withoutPreviews returns an assignment for a node below previewenv.Level.
func withoutPreviews(part swarm.Assignment) swarm.Assignment {
	part.Services = slices.Clone(part.Services) // shared with other sessions
	for i := range part.Services {
		part.Services[i].Preview = nil
	}
	return part
}
