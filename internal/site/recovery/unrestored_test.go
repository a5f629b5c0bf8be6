package recovery

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestUnrestoredNamesHostDirectories(t *testing.T) {
	for name, c := range map[string]struct {
		mount swarm.Mount
		want  string
	}{
		"host directory":   {swarm.Mount{Kind: swarm.MountBind, Source: "/srv/db", Target: "/data"}, "host directory /srv/db:"},
		"VOLUME of image":  {swarm.Mount{Kind: swarm.MountVolume, Source: "other", Target: "/other"}, ""},
		"socket":           {swarm.Mount{Kind: swarm.MountBind, Source: "/run/app", Target: "/data"}, ""},
		"named volume":     {swarm.Mount{Kind: swarm.MountVolume, Source: "data", Target: "/data"}, ""},
		"read-only folder": {swarm.Mount{Kind: swarm.MountBind, Source: "/srv/db", Target: "/data", ReadOnly: true}, ""},
	} {
		service := swarm.Service{Name: "db", Task: swarm.TaskSpec{Mounts: []swarm.Mount{c.mount}}}
		service.Image.Volumes = []string{"/data"}
		if got := Unrestored("shop", service); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
