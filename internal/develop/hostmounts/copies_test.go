package hostmounts

import (
	"maps"
	"os"
	"slices"
	"testing"
	"testing/fstest"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestNewVolumesStartOnlyWithDataThatTheProjectHasUsed(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, fstest.MapFS{
		"bound/.gitkeep": {}, "app/uploads/file": {}, "backup/row": {}, "blank/.gitkeep": {}, "private/key": {}, "old/row": {},
	}); err != nil {
		t.Fatal(err)
	}
	r := Record{
		Dir: dir, DataDirs: []string{dir + "/backup", dir + "/blank", dir + "/old"},
		Mounts: []Mount{{Source: dir + "/bound"}, {Source: dir + "/app"}, {Source: dir + "/absent"}},
	}
	stack := &swarm.Stack{Volumes: []swarm.Volume{{Name: "declared"}}}
	for _, name := range []string{"bound", "app/uploads", "backup", "blank", "private", "old", "absent", ".."} {
		stack.Volumes = append(stack.Volumes, swarm.Volume{Name: name, Folder: name})
	}
	r.AddVolumes(stack, func(volume string) bool { return volume != "old" })
	if got, want := slices.Sorted(maps.Keys(r.Volumes)), []string{"app/uploads", "backup", "bound"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
