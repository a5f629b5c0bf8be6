package swarm_test

import (
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestImageVolumeIsAnonymousUnlessSomethingStoresIt(t *testing.T) {
	mounts := func(list ...swarm.Mount) swarm.TaskSpec { return swarm.TaskSpec{Mounts: list} }
	directory := func(target string) swarm.TaskSpec {
		return swarm.TaskSpec{Files: []swarm.File{{Kind: swarm.FileSecret}, {Kind: swarm.FileDirectory, Target: target}}}
	}
	named := swarm.Mount{Kind: swarm.MountVolume, Source: "data", Target: "/var"}
	for name, test := range map[string]struct {
		spec      swarm.TaskSpec
		anonymous bool
	}{
		"no mount":                  {swarm.TaskSpec{}, true},
		"named parent":              {mounts(named), false},
		"host directory as parent":  {mounts(swarm.Mount{Kind: swarm.MountBind, Source: "/srv", Target: "/var/lib"}), false},
		"working tree as parent":    {mounts(swarm.Mount{Kind: swarm.MountBind, Source: "/src", Target: "/var", WorkTree: true}), true},
		"tmpfs at the path":         {mounts(swarm.Mount{Kind: swarm.MountTmpfs, Target: "/var/lib/db"}), false},
		"tmpfs in between":          {mounts(named, swarm.Mount{Kind: swarm.MountTmpfs, Target: "/var/lib"}), true},
		"volume below":              {mounts(swarm.Mount{Kind: swarm.MountVolume, Source: "wal", Target: "/var/lib/db/wal"}), true},
		"volume with a same prefix": {mounts(swarm.Mount{Kind: swarm.MountVolume, Source: "d", Target: "/var/lib/d"}), true},
		"repository at the path":    {directory("/var/lib/db"), false},
		"repository as parent":      {directory("/var"), true},
	} {
		got := test.spec.ImageVolumes([]string{"/sys/fs/cgroup", "/var/lib/db", "/var/lib/db/", "relative"})
		if len(got) > 1 || (len(got) == 1) != test.anonymous {
			t.Errorf("%s: got %+v, want an anonymous volume: %t", name, got, test.anonymous)
		}
	}
}

func TestOnlyAnonymousVolumesForDataHaveOneWriter(t *testing.T) {
	for dir, want := range map[string]bool{"/data": true, "/tmp": false, "/var/cache/nginx": false, "/app/node_modules": false} {
		stack := swarm.Stack{Services: []swarm.Service{{Replicas: 3, Image: swarm.ImageFacts{Volumes: []string{dir}}}}}
		service := stack.WithImplicitVolumes().Services[0]
		if _, alone := service.WritesImplicitVolumeAlone(); alone != want {
			t.Errorf("%s: alone = %t, want %t", dir, alone, want)
		}
		service.Overlap = true
		if _, alone := service.WritesImplicitVolumeAlone(); alone {
			t.Errorf("%s: overlap has no effect", dir)
		}
	}
}
