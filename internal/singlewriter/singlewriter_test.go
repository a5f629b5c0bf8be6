package singlewriter

import (
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestAnSQLiteFileOfTheHostHasOneWriter(t *testing.T) {
	for source, want := range map[string]bool{"/srv/app.db": true, "/srv/app.sqlite3": true, "/srv/app.conf": false} {
		service := swarm.Service{Replicas: 1, Task: swarm.TaskSpec{Mounts: []swarm.Mount{{Kind: swarm.MountBind, Source: source, Target: source}}}}
		if got := Required(&service); got != want {
			t.Errorf("with %s, Required = %t, want %t", source, got, want)
		}
	}
}
