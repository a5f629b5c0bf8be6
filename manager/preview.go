package manager

import (
	"context"
	"slices"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/manager/commitfiles"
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
	base, err := (&planner{renderer: r, view: view, source: req.Source}).baseRules()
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
	c.origin.Source, c.origin.Preview = req.Source.ID, req.Preview
	project, err := r.project(ctx, c)
	if err != nil {
		return store.AcceptStack{}, err
	}
	if c.problem == nil {
		c.noteLoaded(r.loader.LoadAll(ctx, req.Tree(commitfiles.Of(req.From.Tree)), []compose.Project{project})[0])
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
		c.loaded.Stack = withoutNames(preview.Stack) // shared names must keep resolving to the original stack's resources
		if rejected := append(preview.Refused, previews.Ungranted(verdict.Violations)...); len(rejected) > 0 {
			c.refuse(swarm.ProblemPolicy, rejected[0].Text, rejected...)
		}
	}
	pins := c.pins
	c.pins = nil
	for _, stack := range pins {
		if stack != nil {
			c.pins = append(c.pins, r.withoutImages(*stack, req.Fresh))
		}
	}
	r.resolve(ctx, c)
	c.pins = pins
	r.checkPolicy(ctx, view, c, rules)
	r.storeContent(ctx, c)
	accept, _ := c.acceptance(r.now())
	return accept, nil
}

// withoutImages forces the tags of the given images to be resolved again. It evicts the images from
// the registry cache and returns a copy of the stack without the services that use them.
func (r *renderer) withoutImages(stack swarm.Stack, images []string) *swarm.Stack {
	for _, image := range images {
		r.registry.Forget(image)
	}
	stack.Services = slices.DeleteFunc(slices.Clone(stack.Services), func(s swarm.Service) bool { return slices.Contains(images, s.Task.Image) })
	return &stack
}
