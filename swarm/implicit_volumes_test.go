package swarm

import (
	"reflect"
	"testing"
)

func TestImplicitVolumesLeaveNoTraceInAStoredStack(t *testing.T) {
	stored := Stack{Name: "shop", Services: []Service{
		{Name: "db", Image: ImageFacts{Volumes: []string{"/etc/db", "/var/lib/db", "/var/log/db"}}, Task: TaskSpec{Mounts: []Mount{
			{Kind: MountVolume, Target: "/app/node_modules"}, {Kind: MountVolume, Target: "/data"}, {Kind: MountTmpfs, Target: "/etc/db"},
		}}},
		{Name: "import", Mode: ReplicatedJob, Image: ImageFacts{Volumes: []string{"/data"}}},
		{Name: "web", Image: ImageFacts{Volumes: []string{"/data"}}},
	}}
	stack := stored.WithImplicitVolumes()
	second := stack.Services[0].Replica(2)
	want := []Mount{
		{Kind: MountVolume, Source: "db.data.2", Target: "/data", Implicit: ImplicitAnonymous},
		{Kind: MountVolume, Source: "db.var-lib-db.2", Target: "/var/lib/db", Implicit: ImplicitImage},
	}
	if got := second.Task.ImplicitVolumes(); !reflect.DeepEqual(got, want) || len(stack.Volumes) != 3 {
		t.Errorf("the second replica mounts %+v of %+v, want %+v", got, stack.Volumes, want)
	}
	if again := stack.WithImplicitVolumes(); !reflect.DeepEqual(again, stack) {
		t.Errorf("adding them twice gives %+v, want %+v", again, stack)
	}
	if got := stack.WithoutImplicitVolumes(); !reflect.DeepEqual(got.Services, stored.Services) || len(got.Volumes) > 0 {
		t.Errorf("the stack is stored as %+v, want %+v", got, stored)
	}
}

func TestDifferentPathsGetDifferentImplicitVolumes(t *testing.T) {
	seen := make(map[string]string)
	for _, target := range []string{"/a/b", "/a-b", "/a.b", "/a b", "/ä/b", "/ö/b", "/2", "/a/2"} {
		name := ImplicitVolumeName("db", target)
		if _, slot := VolumeID(name).SplitSlot(); seen[name] != "" || slot != 1 {
			t.Errorf("%s gets the name %s, which %q has too, and slot %d", target, name, seen[name], slot)
		}
		seen[name] = target
	}
}
