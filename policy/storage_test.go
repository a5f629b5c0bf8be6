package policy_test

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/policy"
	"github.com/gitswarm/gitswarm/swarm"
)

func volume(name, target string) swarm.Mount {
	return swarm.Mount{Kind: swarm.MountVolume, Source: name, Target: target}
}

func workTree(target string) swarm.Mount {
	return swarm.Mount{Kind: swarm.MountBind, Source: "/home/ana/shop" + target, Target: target, WorkTree: true}
}

func reading(name string) swarm.Mount {
	mount := volume(name, "/www")
	mount.ReadOnly = true
	return mount
}

func repoFile(name, target string) swarm.File {
	return swarm.File{Kind: swarm.FileRepo, Name: name, Target: target}
}

func stackOf(services ...swarm.Service) *swarm.Stack {
	return &swarm.Stack{Name: "shop", Services: services}
}

func serviceWith(name string, spec swarm.TaskSpec) swarm.Service {
	return swarm.Service{Name: name, Task: spec}
}

func TestRemovalNamesTheImplicitVolumeOfEachReplica(t *testing.T) {
	implicit := volume("db.data", "/data")
	implicit.Implicit = swarm.ImplicitImage
	db := serviceWith("db", swarm.TaskSpec{Mounts: []swarm.Mount{implicit}})
	db.Replicas = 2 // it has been scaled down
	why := strings.Join(policy.HiddenData(stackOf(db), stackOf(), policy.Storage{
		Where:     func(swarm.VolumeID) string { return "n1" },
		Exists:    func(id swarm.VolumeID) bool { return id == "shop/db.data.3" },
		Continued: func(swarm.Mount) bool { return false },
	}), "; ")
	for _, name := range []string{"shop/db.data ", "shop/db.data.2", "shop/db.data.3"} {
		if !strings.Contains(why, name) {
			t.Errorf("the question %q does not name %q", why, name)
		}
	}
}

func TestDataThatWouldBeLeftBehindIsAskedAbout(t *testing.T) {
	mounts := func(mounts ...swarm.Mount) swarm.Service {
		return serviceWith("db", swarm.TaskSpec{Mounts: mounts})
	}
	files := func(files ...swarm.File) swarm.Service { return serviceWith("db", swarm.TaskSpec{Files: files}) }
	reader := volume("store", "/data")
	reader.ReadOnly = true
	part := volume("data", "/data")
	part.Subpath = "db"
	deep := volume("data", "/data/db")
	deep.Subpath = "db"
	nested := mounts(volume("data", "/data"))
	nested.Task.Files = []swarm.File{repoFile("shop/db.conf", "/data/db.conf")}

	for _, test := range []struct {
		claim         string
		before, after *swarm.Stack
		want          string // "" allows
	}{
		{"a new stack", nil, stackOf(mounts(volume("store", "/data"))), ""},
		{"nothing changes", stackOf(mounts(volume("store", "/data"))), stackOf(mounts(volume("store", "/data"))), ""},
		{"the same volume at another path", stackOf(mounts(volume("store", "/a"))), stackOf(mounts(volume("store", "/b"))), "would have the data of volume shop/store on node1 mounted at /b instead of /a"},
		{"the same volume at another path and there", stackOf(mounts(volume("store", "/a"))), stackOf(mounts(volume("store", "/a"), volume("store", "/b"))), ""},
		{"a part whose whole is mounted above", stackOf(mounts(part)), stackOf(mounts(volume("data", "/"))), "at /db"},
		{"a part that is seen where it was", stackOf(mounts(deep)), stackOf(mounts(volume("data", "/data"))), ""},
		{"a volume that ends with each container", stackOf(mounts(volume("store", "/data"))), stackOf(mounts(volume("", "/data"))), "becomes an anonymous volume"},
		{"another volume", stackOf(mounts(volume("store", "/data"))), stackOf(mounts(volume("pgdata", "/data"))), "volume shop/store on node1: /data becomes volume shop/pgdata"},
		{"a volume without data", stackOf(mounts(volume("bare", "/data"))), stackOf(mounts(volume("pgdata", "/data"))), ""},
		{"another stack's volume", stackOf(mounts(volume("store", "/data"))), stackOf(mounts(volume("blog/store", "/data"))), "becomes volume blog/store"},
		{"a folder of the node", stackOf(mounts(volume("store", "/data"))), stackOf(mounts(swarm.Mount{Kind: swarm.MountBind, Source: "/srv", Target: "/data"})), "a bind mount of /srv"},
		{"a share", stackOf(mounts(volume("store", "/data"))), stackOf(mounts(swarm.Mount{Kind: swarm.MountFilesystem, Volume: "store", Filesystem: "nfs", Source: "nas:/srv", Target: "/data"})), "becomes the network share nas:/srv"},
		{"a volume that becomes content", stackOf(mounts(volume("store", "/data"))), stackOf(files(repoFile("shop/data/a", "/data/a"))), "a mount from the repository"},
		{"no mount at all", stackOf(mounts(volume("store", "/data"))), stackOf(mounts()), "nothing is mounted at /data"},
		{"whoever only reads loses nothing", stackOf(mounts(reader)), stackOf(mounts()), ""},
		{"a part of another volume", stackOf(mounts(volume("store", "/data"))), stackOf(mounts(part)), "directory db of volume shop/data"},
		{"the whole of which it had a part", stackOf(mounts(part)), stackOf(mounts(volume("data", "/data"))), "at /data/db instead of /data"},
		{"volumes that change places", stackOf(mounts(volume("a", "/a"), volume("b", "/b"))), stackOf(mounts(volume("b", "/a"), volume("a", "/b"))), "/a becomes volume shop/b"},
		{"a first volume", stackOf(mounts()), stackOf(mounts(volume("data", "/data"))), ""},
		{"a first volume that another service reads", stackOf(mounts(), serviceWith("web", swarm.TaskSpec{})), stackOf(mounts(volume("data", "/data")), serviceWith("web", swarm.TaskSpec{Mounts: []swarm.Mount{reading("data")}})), ""},
		{"a first volume that another service writes", stackOf(mounts(), serviceWith("web", swarm.TaskSpec{})), stackOf(mounts(volume("data", "/data")), serviceWith("web", swarm.TaskSpec{Mounts: []swarm.Mount{volume("data", "/www")}})), "db would mount volume shop/data at /data, which web can also write"},
		{"a first volume that is another stack's", stackOf(mounts()), stackOf(mounts(volume("blog/data", "/data"))), "which stack blog can also write"},
		{"a service that goes", stackOf(mounts(volume("store", "/data")), serviceWith("web", swarm.TaskSpec{})), stackOf(serviceWith("web", swarm.TaskSpec{})), "service db is removed"},
		{"a service that gets another name", stackOf(mounts(volume("store", "/data"))), stackOf(serviceWith("postgres", swarm.TaskSpec{Mounts: []swarm.Mount{volume("store", "/data")}})), ""},
		{"content that becomes a volume", stackOf(files(repoFile("shop/conf/a.conf", "/conf/a.conf"))), stackOf(mounts(volume("conf", "/conf"))), "currently has a.conf from the repository at /conf"},
		{"a file that stays mounted inside a volume", stackOf(nested), stackOf(nested), ""},
		{"a placeholder that becomes a volume", stackOf(files(repoFile("shop/data/.gitkeep", "/data/.gitkeep"))), stackOf(mounts(volume("data", "/data"))), ""},
	} {
		verdict := policy.JudgeStorage(test.before, test.after, func(id swarm.VolumeID) string {
			if strings.HasSuffix(string(id), "/bare") {
				return ""
			}
			return "node1"
		})
		if asks := verdict.Answer == swarm.Ask; asks != (test.want != "") || !strings.Contains(verdict.Why, test.want) {
			t.Errorf("%s: %s %q, want %q", test.claim, verdict.Answer, verdict.Why, test.want)
		}
	}
}

func TestAServiceInheritsWhereNothingWasMountedBefore(t *testing.T) {
	reader, bare, sub := volume("data", "/data"), volume("data", "/data"), volume("data", "/data/db")
	reader.ReadOnly, bare.NoCopy = true, true
	for _, test := range []struct {
		claim string
		old   []swarm.Mount
		now   swarm.Mount
		want  bool
	}{
		{"no mount before", nil, volume("data", "/data"), true},
		{"a mount elsewhere", []swarm.Mount{volume("other", "/other")}, sub, true},
		{"another volume there", []swarm.Mount{volume("other", "/data")}, volume("data", "/data"), false},
		{"something mounted above", []swarm.Mount{volume("other", "/data")}, sub, false},
		{"the same volume elsewhere", []swarm.Mount{volume("data", "/old")}, volume("data", "/data"), false},
		{"one without a name there", []swarm.Mount{volume("", "/data")}, volume("data", "/data"), true},
		{"a directory of the working tree there", []swarm.Mount{workTree("/data"), workTree("/data/db")}, sub, true},
		{"a directory of the working tree above", []swarm.Mount{workTree("/data")}, sub, false},
		{"a volume that it only reads", nil, reader, false},
		{"a volume that is to begin empty", nil, bare, false},
	} {
		got := policy.Inherited(serviceWith("db", swarm.TaskSpec{Mounts: test.old}), serviceWith("db", swarm.TaskSpec{Mounts: []swarm.Mount{test.now}}))
		if (len(got) == 1) != test.want {
			t.Errorf("%s: inherits %v, want %t", test.claim, got, test.want)
		}
	}
}

func TestDataDirectoryThatBecomesItsVolumeHidesNoData(t *testing.T) {
	stack := func(data swarm.Mount, volumes ...swarm.Volume) *swarm.Stack {
		db := swarm.Service{Name: "db", Replicas: 1, Task: swarm.TaskSpec{Mounts: []swarm.Mount{workTree("/app"), data}}}
		db.Image.Volumes = []string{"/data"}
		return &swarm.Stack{Name: "shop", Services: []swarm.Service{db}, Volumes: volumes}
	}
	for folder, want := range map[string]int{"data": 0, "shop/data": 1, "other": 1, "": 1} {
		after := stack(volume("data", "/data"), swarm.Volume{Name: "data", Folder: folder})
		if got := policy.HiddenData(stack(workTree("/data")), after, policy.Storage{Deployed: true, WorkTree: "/home/ana/shop"}); len(got) != want {
			t.Errorf("volume of directory %q: got %q, want %d reasons", folder, got, want)
		}
	}
}
