package logsearch

import (
	"fmt"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestARenameIsAnUnambiguousReplacement(t *testing.T) {
	type services = []swarm.Service
	runs := func(name, image string, command ...string) swarm.Service {
		return swarm.Service{Name: name, Task: swarm.TaskSpec{Image: image, Command: command}}
	}
	writes := func(name, image, volume string) swarm.Service {
		s := runs(name, image)
		s.Task.Mounts = []swarm.Mount{{Kind: swarm.MountVolume, Source: volume, Target: "/data"}}
		return s
	}
	built := func(name, context string) swarm.Service {
		s := runs(name, "shop-"+name)
		s.Build = &swarm.BuildSpec{Context: context}
		return s
	}
	step := writes("db.pre_start[0]", "pg:1", "data")
	step.PreStart = new(swarm.PreStart)
	for name, tt := range map[string]struct {
		before, after services
		want          string
	}{
		"same program":    {services{runs("web", "app")}, services{runs("front", "app")}, "[{web front}]"},
		"another image":   {services{runs("web", "app")}, services{runs("cache", "redis")}, "[]"},
		"a copy":          {services{runs("web", "app")}, services{runs("web", "app"), runs("web2", "app")}, "[]"},
		"a split":         {services{runs("web", "app")}, services{runs("a", "app"), runs("b", "app")}, "[]"},
		"a merge":         {services{runs("a", "app"), runs("b", "app")}, services{runs("web", "app")}, "[]"},
		"two by command":  {services{runs("a", "app", "x"), runs("b", "app", "y")}, services{runs("c", "app", "y"), runs("d", "app", "x")}, "[{a d} {b c}]"},
		"same volume":     {services{writes("db", "pg:1", "data"), step}, services{writes("pg", "pg:2", "data")}, "[{db pg}]"},
		"the volume wins": {services{writes("db", "pg:1", "data")}, services{writes("a", "pg:1", "new"), writes("b", "pg:2", "data")}, "[{db b}]"},
		"same build":      {services{built("web", "x")}, services{built("api", "y"), built("front", "x")}, "[{web front}]"},
	} {
		if got := fmt.Sprint(Renames(&swarm.Stack{Services: tt.before}, &swarm.Stack{Services: tt.after})); got != tt.want {
			t.Errorf("%s: got %s, want %s", name, got, tt.want)
		}
	}
}

func TestAServiceHasTheFormerNamesThatNoOtherUses(t *testing.T) {
	renames := []swarm.ServiceRename{{From: "c", To: "b"}, {From: "b", To: "c"}, {From: "a", To: "b"}}
	for _, tt := range []struct{ service, used, want string }{
		{"b", "b", "[b c a]"},
		{"b", "", "[b c a]"},
		{"c", "c", "[c b a]"},
		{"b", "a", "[b c]"},
		{"a", "b", "[a]"},
		{"", "b", "[]"},
	} {
		if got := fmt.Sprint(Names(tt.service, renames, &swarm.Stack{Services: []swarm.Service{{Name: tt.used}}})); got != tt.want {
			t.Errorf("%+v: got %s", tt, got)
		}
	}
}
