package repovolume

import (
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

// service has mounts such as "uploads/", "conf/:ro" and "db.sqlite3", relative to the directory shop.
func service(mounts string) (s swarm.Service) {
	for mount := range strings.FieldsSeq(mounts) {
		name, readOnly := strings.CutSuffix(mount, ":ro")
		file := swarm.File{Kind: swarm.FileRepo, Name: path.Join("shop", name), Target: "/" + name, Writable: !readOnly}
		if strings.HasSuffix(name, "/") {
			file.Kind = swarm.FileDirectory
		}
		s.Task.Files = append(s.Task.Files, file)
	}
	return s
}

func TestEachPathHasOneVolume(t *testing.T) {
	for _, c := range []struct{ name, own, other, existing, want string }{
		{name: "as a data directory", own: "uploads/ data/db/ ../common/", want: "uploads data-db common"},
		{name: "single file", own: "db.sqlite3", want: "db.sqlite3/db.sqlite3"},
		{name: "nothing can write", own: "conf/:ro key.age"},
		{name: "reader", own: "uploads/:ro", other: "uploads/", want: "uploads"},
		{name: "below another service's directory", own: "static/:ro media/", other: "./", want: "project/static project/media"},
		{name: "configuration below it", own: "nginx.conf:ro", other: "./"},
		{name: "mounted next to its parent", own: "./ uploads/", want: "project uploads"},
		{name: "written before its parent was mounted", own: "uploads/", other: "./", existing: "uploads", want: "uploads"},
		{name: "its parent is no longer mounted", own: "uploads/", existing: "project", want: "project/uploads"},
		{name: "names are taken", own: "declared/ a-b/ a/b/", want: "declared-f83322 a-b a-b-c14cdd"},
	} {
		stack := &swarm.Stack{Services: []swarm.Service{service(c.own), service(c.other)}, Volumes: []swarm.Volume{{Name: "declared"}}}
		paths := Of(nil, stack, "shop", func(name string) bool { return name == c.existing }, func(f swarm.File) bool { return path.Ext(f.Name) == ".age" })
		var got []string
		paths.each(&stack.Services[0], func(_ swarm.Volume, m swarm.Mount) { got = append(got, path.Join(m.Source, m.Subpath)) })
		if !slices.Equal(got, strings.Fields(c.want)) {
			t.Errorf("%s: the volumes are %q, want %q", c.name, got, c.want)
		}
	}
}
