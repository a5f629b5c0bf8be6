package swarm

import "testing"

func TestWorkTreeDirectoryIsDataOnlyWhereTheImageSaysSo(t *testing.T) {
	for target, want := range map[string]bool{"/app": false, "/var/lib/db": true} {
		s := Service{Replicas: 1, Task: TaskSpec{Mounts: []Mount{{Kind: MountBind, Source: "/home/ana/shop", Target: target, WorkTree: true}}}}
		if want {
			s.Image.Volumes = []string{target}
		}
		if _, alone := s.WritesAlone(); alone != want || (len(s.DataDirectories()) > 0) != want {
			t.Errorf("%s: single writer %t with directories %v, want %t", target, alone, s.DataDirectories(), want)
		}
	}
}

func TestDatabaseInATemporaryProjectHasOneWriter(t *testing.T) {
	mount := Mount{Kind: MountBind, Source: "/tmp/shop/rows", Target: "/data", WorkTree: true}
	db := Service{Replicas: 1, Task: TaskSpec{Mounts: []Mount{mount}}, Image: ImageFacts{Volumes: []string{"/data"}}}
	if order := db.OrderOf(RolloutPolicy{Order: StartFirst}); order != StopFirst {
		t.Errorf("the database is updated %s, want %s", order, StopFirst)
	}
}
