package manager

import (
	"context"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/internal/util/envfile"
	"github.com/gitswarm/gitswarm/manager/commitfiles"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/previews"
	"github.com/gitswarm/gitswarm/manager/pullrequests"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// SearchOf returns the stack discovery rules for a source.
func (r *renderer) SearchOf(source swarm.Source) gitsync.Search {
	return search(r.store.View(), source)
}

// Render runs a preview stack through the commit pipeline but does not accept it. Policy checks see
// the stack as it is written in the pull request, and no grants apply.
func (r *renderer) Render(ctx context.Context, req pullrequests.Rendering) (store.AcceptStack, error) {
	view := r.store.View()
	record, _ := view.Stack(req.Found.Name)
	base, err := r.baseRules(req.Source)
	if err != nil {
		return store.AcceptStack{}, err
	}
	rules, err := r.customRules(view, base)
	if err != nil {
		return store.AcceptStack{}, err
	}
	c, err := r.candidate(ctx, req.From, req.Found, record)
	if err != nil {
		return store.AcceptStack{}, err
	}
	c.origin.Source, c.origin.Preview, c.preview, c.fresh = req.Source.ID, req.Preview, true, req.Fresh
	c.former = req.Former
	project, err := r.project(ctx, c)
	if err != nil {
		return store.AcceptStack{}, err
	}
	project.PreviewOverrides = req.Overrides
	if project.Stored == nil && len(req.Variables) > 0 {
		project.Stored = map[string]compose.StoredVariable{}
	}
	for name, value := range req.Variables {
		project.Stored[name] = compose.StoredVariable{Value: value, Public: !envfile.Sensitive(name, value)}
	}
	tree, projects := req.Tree(commitfiles.Of(req.From.Tree)), []compose.Project{project}
	if c.problem == nil {
		c.noteLoaded(r.loader.LoadAll(ctx, tree, projects)[0])
	}
	if req.Inspect != nil {
		c.offerShared(req.Shared) // before any stack of the preview draws a value
	} else if err := r.completeGenerated(ctx, tree, []*candidate{c}, projects, req.Shared); err != nil {
		return store.AcceptStack{}, err
	}
	if err := r.resolvePreviewNetworks(ctx, view, c); err != nil {
		return store.AcceptStack{}, err
	}
	if req.Inspect != nil {
		if c.stack != nil {
			req.Inspect(c.loaded)
		}
		return store.AcceptStack{}, nil
	}
	if c.stack != nil {
		verdict, err := r.rules.Judge(*c.stack, nil, c.place)
		if err != nil {
			return store.AcceptStack{}, err
		}
		preview := req.Make(c.loaded)
		c.loaded.Findings = append(c.loaded.Findings, preview.Warned...)
		keepVolumeRenames(view, c, preview.Stack.Volumes)
		pinImages(&preview.Stack, req.Pinned)
		c.loaded.Stack = withoutNames(preview.Stack) // shared names must keep resolving to the original stack's resources
		if rejected := append(preview.Refused, previews.Ungranted(verdict.Violations)...); len(rejected) > 0 {
			c.refuse(swarm.ProblemPolicy, rejected[0].Text, rejected...)
		}
	}
	if c.stack != nil && c.former != "" {
		if err := r.continueFormer(ctx, view, req.Source.ID, c, false); err != nil {
			return store.AcceptStack{}, err
		}
	}
	for _, image := range req.Fresh {
		r.registry.Forget(image)
	}
	if err := r.judge(ctx, &proposal{view: view, candidates: []*candidate{c}, rules: rules, previewStacks: req.Stacks}); err != nil {
		return store.AcceptStack{}, err
	}
	accept, _ := c.acceptance(r.now())
	return accept, nil
}

// pinImages gives services the images of their namesakes, so that nothing is built or resolved for them.
func pinImages(stack *swarm.Stack, pinned []swarm.Service) {
	for i := range stack.Services {
		service := &stack.Services[i]
		from, _ := (&swarm.Stack{Services: pinned}).Service(service.Name)
		if from.Image.Manifest == "" || service.InheritsImage() || from.InheritsImage() {
			continue
		}
		service.Task.Image, service.Image, service.BuildID, service.Build = from.Task.Image, from.Image, from.BuildID, nil
		if isBuilt(from) {
			service.Task.Image, service.Build = swarm.BuiltImageName(stack.Name, service.Name), &swarm.BuildSpec{}
		}
	}
}

// hasPinnedImage reports whether pinImages has chosen a service's image.
func (c *candidate) hasPinnedImage(service swarm.Service) bool {
	return c.preview && service.Image.Manifest != ""
}

// inPreviewWith reports whether a candidate and another stack belong to the same preview.
func (c *candidate) inPreviewWith(other swarm.StackRecord) bool {
	return other.Preview != nil && other.Preview.Name == c.origin.Preview && other.Preview.Source == c.origin.Source
}

// keepVolumeRenames lets the converted volumes of a preview's stack take over earlier ones of the preview. The
// conversion drops x-gitswarm.was, which may name a volume of production.
func keepVolumeRenames(view *store.View, c *candidate, converted []swarm.Volume) {
	for i, volume := range c.stack.Volumes {
		converted[i].Was = c.formerPreviewVolume(view, volume)
	}
}

// formerPreviewVolume returns the preview's counterpart of the volume that x-gitswarm.was names. It returns ""
// if there is no data to take over, or if the volume has data of its own.
func (c *candidate) formerPreviewVolume(view *store.View, volume swarm.Volume) swarm.VolumeID {
	if volume.Was == "" {
		return ""
	}
	was, stack := swarm.ServiceID(volume.Was), c.found.Name
	if was.Stack() != stack {
		stack = previewenv.StackName(c.origin.Preview, was.Stack())
	}
	name, names := swarm.NewVolumeID(stack, was.Name()), ownership.Names(view.VolumeNames())
	id, own := names.Resolve(name), names.Resolve(swarm.NewVolumeID(c.found.Name, volume.Name))
	holder, _ := view.Stack(names.Owner(id))
	available := c.inPreviewWith(holder) && !holder.Removing && hasData(view, id)
	if hasOwnData := own != id && hasData(view, own); !available || hasOwnData {
		return ""
	}
	return name
}
