package policy

import (
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// BaseImageOffences checks an image that a service's Dockerfile uses. It evaluates the rules whose
// key is "image" as if the service pulled that image, and reports violations at its build: key.
func (o *Own) BaseImageOffences(stack swarm.Stack, service, image string, now time.Time, place Place) []swarm.Finding {
	if o == nil || o.Rules == nil {
		return nil
	}
	rules := slices.DeleteFunc(slices.Clone(o.rules), func(r compiledRule) bool { return r.Key != "image" })
	stack.Services = slices.Clone(stack.Services)
	for i := range stack.Services {
		if s := &stack.Services[i]; s.Name == service {
			s.Build, s.Task.Image = nil, image
		}
	}
	imageRules := Own{Rules: &Rules{rules}, Exceptions: o.Exceptions}
	findings := imageRules.Offences(stack, now, func(string, string) (string, int) { return place(service, "build") })
	return slices.DeleteFunc(findings, func(f swarm.Finding) bool { return f.Service != service && f.Service != "" })
}
