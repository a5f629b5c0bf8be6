package reconciler

import (
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

// TestFieldsUsesComposeKeys also checks that values, which may be secret, are never included.
func TestFieldsUsesComposeKeys(t *testing.T) {
	from := swarm.TaskSpec{
		Env:      map[string]string{"DEBUG": "1", "GONE": "1", "SAME": "1"},
		Health:   &swarm.Healthcheck{Retries: 3},
		Mounts:   []swarm.Mount{{Target: "/data", Source: "data"}},
		Files:    []swarm.File{{Kind: swarm.FileSecret, Name: "token", Target: "/run/secrets/token", Content: "a"}, {Kind: swarm.FileRepo, Name: "./nginx", Content: "a"}},
		Networks: []swarm.Attachment{{Network: "default"}},
	}
	want := swarm.TaskSpec{
		Env:      map[string]string{"DEBUG": "hunter2", "NEW": "hunter2", "SAME": "1"},
		Health:   &swarm.Healthcheck{Retries: 4},
		Mounts:   []swarm.Mount{{Target: "/data", Source: "rows"}},
		Files:    []swarm.File{{Kind: swarm.FileSecret, Name: "token", Target: "/run/secrets/token", Content: "b"}, {Kind: swarm.FileRepo, Name: "./nginx", Content: "b"}},
		Networks: []swarm.Attachment{{Network: "default"}, {Network: "proxy"}},
	}
	const wantText = "environment (DEBUG, GONE, NEW), healthcheck, volumes (/data), files (./nginx, secret token), networks (proxy)"
	if got := fields(from, want); got != wantText {
		t.Errorf("got  %s\nwant %s", got, wantText)
	}

	for _, name := range []string{"A", "B", "C", "D", "E", "F", "G"} {
		want.Env[name] = ""
	}
	from.Health, from.Mounts, from.Files, from.Networks = want.Health, want.Mounts, want.Files, want.Networks
	if got, truncated := fields(from, want), "environment (A, B, C, D, DEBUG, 5 more)"; got != truncated {
		t.Errorf("got  %s\nwant %s", got, truncated)
	}
}

func TestRouteThatOnlyMovesInItsFileIsUnchanged(t *testing.T) {
	from := swarm.Service{Routes: []swarm.Route{{Port: 80, Line: 9}}}
	for want, route := range map[string]swarm.Route{"": {Port: 80, Line: 7}, "routes": {Port: 81, Line: 7}} {
		if got := fields(from, swarm.Service{Routes: []swarm.Route{route}}); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
