package manager

import (
	"slices"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestSpecUnsetsOnlyVariablesThatTheImageMaySet(t *testing.T) {
	service := swarm.Service{UnsetEnv: []string{"DEBUG", "TZ"}}
	for _, c := range []struct{ image, want []string }{
		{[]string{"DEBUG", "PATH"}, []string{"DEBUG"}},
		{[]string{"PATH"}, nil},
		{nil, []string{"DEBUG", "TZ"}},
	} {
		service.Image.Env = c.image
		if lacksFacts(service) != (c.image == nil) {
			t.Errorf("image with %v: looked up again: %t", c.image, lacksFacts(service))
		}
		if applyFacts(&service); !slices.Equal(service.Task.UnsetEnv, c.want) {
			t.Errorf("image with %v: the spec unsets %v, want %v", c.image, service.Task.UnsetEnv, c.want)
		}
	}
}
