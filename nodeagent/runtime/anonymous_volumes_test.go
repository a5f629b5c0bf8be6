package runtime

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/gitswarm/gitswarm/swarm"
)

// replicaWithVolume runs the containers of a replica whose image declares VOLUME /var/db.
type replicaWithVolume struct {
	writer
	lineage swarm.TaskID
}

func newReplicaWithVolume(t *testing.T) *replicaWithVolume {
	r := &replicaWithVolume{writer: newWriter(t)}
	r.useImage("one")
	t.Cleanup(func() {
		if err := shared.runtime.PruneAnonymousVolumes(func() []swarm.TaskID { return nil }); err != nil {
			t.Error(err)
		}
		gone(t, shared.runtime.LineageDir(r.lineage))
	})
	return r
}

func (r *replicaWithVolume) useImage(version string) {
	config := v1.Config{Env: []string{"PATH=/bin"}, Volumes: map[string]struct{}{"/var/db": {}, "/var/file": {}}}
	r.image, r.digest = push(r.T, "declares:"+version, config,
		entry{path: "var/", mode: 0o755}, entry{path: "var/file", mode: 0o644},
		entry{path: "var/db/", mode: 0o755}, entry{path: "var/db/rows", mode: 0o644, data: version + "\n"},
		entry{path: "node_modules/", mode: 0o755}, entry{path: "node_modules/rows", mode: 0o644, data: version + "\n"})
	if err := shared.runtime.Pull(r.Context(), r.image, r.digest, nil); err != nil {
		r.Fatal(err)
	}
}

// expect runs a container to its end and checks its output.
func (r *replicaWithVolume) expect(c Container, lines ...string) Container {
	r.Helper()
	if r.lineage == "" {
		r.lineage = c.ID
	}
	c.Lineage = r.lineage
	earlier := len(shared.exits.of(c.ID)) // a reboot runs the same task again
	start(r.T, c)
	if err := eventually(func() error {
		if len(shared.exits.of(c.ID)) == earlier {
			return fmt.Errorf("%s has not ended", c.ID)
		}
		return nil
	}); err != nil {
		r.Fatal(err)
	}
	want(r.T, logOf(r.T, c.ID), lines...)
	return c
}

// writeToLayer runs a container as an earlier release did, without a volume at /var/db.
func (r *replicaWithVolume) writeToLayer(script string) Container {
	r.Helper()
	r.useImage("one")
	c := r.next(oldSpec, script)
	name, err := imageName(r.image, r.digest)
	if err != nil {
		r.Fatal(err)
	}
	im, err := shared.runtime.image(shared.runtime.namespaced(r.Context()), name)
	if err != nil {
		r.Fatal(err)
	}
	declared := im.config.Volumes
	im.config.Volumes = nil
	start(r.T, c)
	im.config.Volumes = declared
	ended(r.T, c.ID)
	r.lineage = c.ID
	return c
}

func (r *replicaWithVolume) remove(c Container) {
	r.Helper()
	if err := shared.runtime.Remove(r.Context(), c.ID); err != nil {
		r.Fatal(err)
	}
	if err := shared.runtime.PruneAnonymousVolumes(func() []swarm.TaskID { return []swarm.TaskID{r.lineage} }); err != nil {
		r.Fatal(err)
	}
}

func TestAnonymousVolumesOutliveContainersAndBuildOutputFollowsTheImage(t *testing.T) {
	r := newReplicaWithVolume(t)
	modules := swarm.Mount{Kind: swarm.MountVolume, Target: "/node_modules"}
	const script = "for f in /var/db/rows /node_modules/rows; do echo $(cat $f); echo + >>$f; done"
	first := r.expect(r.next(oldSpec, script, modules), "one", "one")
	r.remove(first)
	r.expect(first, "one +", "one +") // as after a reboot

	run := r.next(oldSpec, script, modules)
	start(t, run)
	ended(t, run.ID)
	want(t, logOf(t, run.ID), "one", "one")
	r.remove(run)

	r.useImage("two")
	second := r.expect(r.next(newSpec, script, modules), "one + +", "two")
	r.useImage("one")
	r.expect(r.next(oldSpec, script, modules), "one + + +", "one + +")

	r.remove(second)
	r.expect(r.next(oldSpec, "echo done", modules), "done")
	r.remove(first)
	if left, _ := filepath.Glob(filepath.Join(shared.runtime.LineageDir(r.lineage), "*", dataDir)); len(left) != 2 {
		t.Errorf("the lineage has %v, want the second image's build output deleted", left)
	}
}

func TestOnlyARollbackGetsBackAVolumeThatWasNotMounted(t *testing.T) {
	r := newReplicaWithVolume(t)
	tmpfs := swarm.Mount{Kind: swarm.MountTmpfs, Target: "/var/db"}
	r.expect(r.next(oldSpec, "echo kept | tee /var/db/rows"), "kept")
	r.expect(r.next(newSpec, "echo none", tmpfs), "none")
	r.expect(r.next(oldSpec, "cat /var/db/rows"), "kept")
	r.expect(r.next(newSpec, "echo none", tmpfs), "none")
	r.expect(r.next("sha256:0c", "cat /var/db/rows"), "one")
}

func TestReadOnlyRootDoesNotHideDataOnANamedParent(t *testing.T) {
	r := newReplicaWithVolume(t)
	parent := swarm.Mount{Kind: swarm.MountVolume, Source: "data", Target: "/var"}
	r.expect(r.next(oldSpec, "echo kept | tee /var/db/rows", parent), "kept")
	hardened := r.next(newSpec, "cat /var/db/rows", parent)
	hardened.Spec.ReadOnly = true
	r.lineage = ""
	r.expect(hardened, "kept")
}

func TestNamedVolumeBeginsWithTheDataOfAnImageVolume(t *testing.T) {
	for name, target := range map[string]string{"same": "/var/db", "parent": "/var", "child": "/var/db/sub"} {
		t.Run(name, func(t *testing.T) {
			shared.open(t)
			r := &replicaWithVolume{writer: newWriter(t), lineage: swarm.TaskID("shop/db.1." + name)}
			r.stack = swarm.StackName("named-" + name)
			t.Cleanup(func() { dropVolumes(t, r.stack, "data") })
			r.useImage("one")
			next := func(spec swarm.Digest, script string, mounts ...swarm.Mount) Container {
				c := r.next(spec, script, mounts...)
				c.Service = swarm.NewServiceID(r.stack, "db")
				return c
			}
			r.expect(next(oldSpec, "mkdir /var/db/sub; echo old | tee /var/db/sub/rows"), "old")
			named := swarm.Mount{Kind: swarm.MountVolume, Source: "data", Target: target}
			r.expect(next(newSpec, "cat /var/db/sub/rows; echo new >>/var/db/sub/rows", named), "old")
			r.expect(next(oldSpec, "cat /var/db/sub/rows"), "old", "new")
		})
	}
}

func TestDataInTheLayerOfAnEarlierReleaseSurvivesItsReplacement(t *testing.T) {
	r := newReplicaWithVolume(t)
	r.writeToLayer("rm /var/db/rows; echo kept >/var/db/new")

	// Removing the mount point of a created container would detach the mount.
	host := t.TempDir()
	if err := os.WriteFile(filepath.Join(host, "log"), []byte("mounted\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	nested := swarm.Mount{Kind: swarm.MountBind, Source: host, Target: "/var/db/wal"}
	r.expect(r.next(newSpec, "cd /var/db; ls; cat new wal/log", nested), "new", "wal", "kept", "mounted")
}

func TestDataInTheLayerOfAnEarlierReleaseSurvivesAReboot(t *testing.T) {
	r := newReplicaWithVolume(t)
	c := r.writeToLayer("cat /var/db/rows; echo kept >/var/db/rows")
	c.Lineage = c.ID
	if err := shared.runtime.SaveAnonymousVolumes(t.Context(), c); err != nil {
		t.Fatal(err)
	}
	r.remove(c)
	r.expect(c, "kept")
}
