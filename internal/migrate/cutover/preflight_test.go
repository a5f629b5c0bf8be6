package cutover

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	docker "github.com/moby/moby/api/types/swarm"
	dockervolume "github.com/moby/moby/api/types/volume"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

func dockerService(stack, name string, mounts ...mount.Mount) docker.Service {
	replicas := uint64(1)
	s := docker.Service{ID: name, Meta: docker.Meta{Version: docker.Version{Index: 1}}}
	s.Spec.Name, s.Spec.Labels = name, map[string]string{labelStack: stack}
	s.Spec.Mode.Replicated = &docker.ReplicatedService{Replicas: &replicas}
	s.Spec.TaskTemplate.ContainerSpec = &docker.ContainerSpec{Mounts: mounts}
	return s
}

func dockerTask(node string, state docker.TaskState, age time.Duration) docker.Task {
	t := docker.Task{ID: node + string(state), NodeID: node, Status: docker.TaskStatus{State: state}}
	t.CreatedAt = time.Unix(1e9, 0).Add(-age)
	return t
}

func TestPreflightRejectsDataLoss(t *testing.T) {
	data := mount.Mount{Type: mount.TypeVolume, Source: "shop_data", Target: "/data"}
	for name, c := range map[string]struct {
		change func(*swarmStack)
		want   string // substring of the error
	}{
		"valid":          {func(*swarmStack) {}, ""},
		"global service": {func(d *swarmStack) { d.services[0].Spec.Mode = docker.ServiceMode{Global: &docker.GlobalService{}} }, ""},
		"job":            {func(d *swarmStack) { d.services[0].Spec.Mode = docker.ServiceMode{GlobalJob: &docker.GlobalJob{}} }, "is a job"},
		"anonymous mount": {func(d *swarmStack) {
			d.services[0] = dockerService("shop", "shop_db", data, mount.Mount{Type: mount.TypeVolume, Target: "/cache"})
		}, "/cache, in an anonymous volume that Docker deletes"},
		"volume declared by the image": {func(d *swarmStack) { d.volumePaths["shop_db"] = []string{"/data", "/var/lib/db"} }, "/var/lib/db, in an anonymous volume that Docker deletes"},
		"tmpfs over an image volume": {func(d *swarmStack) {
			d.services[0] = dockerService("shop", "shop_db", data, mount.Mount{Type: mount.TypeTmpfs, Target: "/cache/"})
			d.volumePaths["shop_db"] = []string{"/cache"}
		}, ""},
		"network share":  {func(d *swarmStack) { d.volumes[0].Options = map[string]string{"type": "nfs"} }, "is a network share"},
		"plugin volume":  {func(d *swarmStack) { d.volumes[0].Driver = "ceph" }, "provided by a plugin"},
		"missing volume": {func(d *swarmStack) { d.volumes = nil }, "not on this node"},
		"volume on two nodes": {func(d *swarmStack) {
			d.tasks["shop_db"] = append(d.tasks["shop_db"], dockerTask("w2", docker.TaskStateRunning, 0))
		}, "on several nodes"},
		"volume on another node": {func(d *swarmStack) {
			cache := dockerService("shop", "shop_cache", mount.Mount{Type: mount.TypeVolume, Source: "shop_cache", Target: "/data"})
			d.services, d.tasks["shop_cache"] = append(d.services, cache), []docker.Task{dockerTask("w2", docker.TaskStateRunning, 0)}
		}, ""},
		"service last ran on this node": {func(d *swarmStack) {
			d.tasks["shop_db"] = []docker.Task{dockerTask("w2", docker.TaskStateShutdown, time.Hour), dockerTask("w1", docker.TaskStateComplete, 0)}
		}, ""},
		"service never ran":         {func(d *swarmStack) { d.tasks = nil }, "start one first"},
		"volume of another stack":   {func(d *swarmStack) { d.services[0].Spec.TaskTemplate.ContainerSpec.Mounts[0].Source = "files" }, "does not belong to the stack"},
		"shared with another stack": {func(d *swarmStack) { d.services = append(d.services, dockerService("backup", "backup_main", data)) }, "backup_main also mounts volume shop_data"},
		"shared with another container": {func(d *swarmStack) {
			d.containers = []container.Summary{{Names: []string{"/dump"}, Mounts: []container.MountPoint{{Type: mount.TypeVolume, Name: "shop_data"}}}}
		}, "dump also mounts volume shop_data"},
	} {
		t.Run(name, func(t *testing.T) {
			d := swarmStack{
				stack: "shop", node: "w1", services: []docker.Service{dockerService("shop", "shop_db", data)},
				tasks:       map[string][]docker.Task{"shop_db": {dockerTask("w1", docker.TaskStateRunning, 0)}},
				volumePaths: map[string][]string{"shop_db": {"/data"}}, volumes: []dockervolume.Volume{{Name: "shop_data", Driver: "local"}},
			}
			c.change(&d)
			var err error
			if d.remote, err = d.remoteVolumes(); err == nil {
				err = d.validate()
			}
			checkError(t, err, c.want)
		})
	}
}

func checkError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil && want != "" || err != nil && (want == "" || !strings.Contains(err.Error(), want)) {
		t.Errorf("got error %v, want %q", err, want)
	}
}

func TestComposeFileMustMountMigratedVolumes(t *testing.T) {
	stackWith := func(volume string, external bool) swarm.Stack {
		return swarm.Stack{
			Services: []swarm.Service{{Name: "db", Task: swarm.TaskSpec{Mounts: []swarm.Mount{{Kind: swarm.MountVolume, Source: volume}}}}},
			Volumes:  []swarm.Volume{{Name: volume, External: external}},
		}
	}
	copied := []volume{{name: "data"}}
	checkError(t, checkMountsAll(stackWith("data", false), copied), "")
	checkError(t, checkMountsAll(stackWith("files", false), copied), "does not mount volume data")
	checkError(t, checkMountsAll(stackWith("data", true), copied), "external")
}

// TestHostDirWritersMustBePinned covers a cluster with more nodes than the Swarm, where a service
// could start on a node with an empty directory.
func TestHostDirWritersMustBePinned(t *testing.T) {
	cluster := `[{"id": "w1", "hostname": "one", "labels": {"disk": "ssd"}}, {"id": "w2", "hostname": "two"}]`
	for name, c := range map[string]struct {
		nodes, service string // service is a Compose fragment
		want           string // substring of the error
	}{
		"anywhere":                     {cluster, `volumes: ["/srv/db:/d"]`, "constraints: [node.id == w1]"},
		"single node":                  {`[{"id": "w1"}]`, `volumes: ["/srv/db:/d"]`, ""},
		"hostname constraint":          {cluster, `volumes: ["/srv/db:/d"], deploy: {placement: {constraints: [node.hostname == one]}}`, ""},
		"label matching one node":      {cluster, `volumes: ["/srv/db:/d"], deploy: {placement: {constraints: [node.labels.disk == ssd]}}`, ""},
		"label matching both nodes":    {cluster, `volumes: ["/srv/db:/d"], deploy: {placement: {constraints: [node.labels.disk != hdd]}}`, "writes to /srv/db"},
		"pinned by a migrated volume":  {cluster, `volumes: ["/srv/db:/d", "data:/e"]`, ""},
		"read-only":                    {cluster, `volumes: ["/srv/db:/d:ro"]`, ""},
		"global with a host directory": {cluster, `volumes: ["/srv/db:/d"], deploy: {mode: global}`, ""},
		"global with a volume":         {cluster, `volumes: ["data:/d"], deploy: {mode: global}`, "also start it on other nodes"},
		"global pinned to one node":    {cluster, `volumes: ["data:/d"], deploy: {mode: global, placement: {constraints: [node.id == w1]}}`, ""},
		"network share on all nodes":   {cluster, `volumes: [{type: bind, source: /srv/db, target: /d, bind: {create_host_path: false}}]`, ""},
	} {
		t.Run(name, func(t *testing.T) {
			m := migration{stack: "shop", node: "w1", dir: t.TempDir(), dataDir: t.TempDir(), volumes: []volume{{name: "data"}}}
			writeFile(t, filepath.Join(m.dir, "shop/compose.yaml"), "services: {db: {image: postgres, "+c.service+"}, other: {image: nginx, volumes: [\"data:/d\"]}}\nvolumes: {data: {}}\n")
			m.run = func(_ context.Context, args ...string) (string, error) {
				if args[0] == "node" {
					return c.nodes, nil
				}
				return "", errors.New("all is accepted")
			}
			checkError(t, m.prepare(t.Context()), cmp.Or(c.want, "all is accepted"))
		})
	}
}

func TestReverseRejectsMovedVolume(t *testing.T) {
	copied := []volume{{name: "data"}}
	checkError(t, checkAllOnNode("w1", []status.Volume{{ID: "shop/data", Node: "w1"}}, "shop", copied), "")
	checkError(t, checkAllOnNode("w1", []status.Volume{{ID: "shop/data", Node: "w2"}}, "shop", copied), "volume shop/data is on")
	checkError(t, checkAllOnNode("w1", []status.Volume{{ID: "shop/data", Node: "w1", Move: &status.VolumeMove{To: "w2"}}}, "shop", copied), "is being moved")
	checkError(t, checkAllOnNode("w1", nil, "shop", copied), "not found in gitswarm")
}

func TestScaledPinsServiceToVolumeNode(t *testing.T) {
	spec := dockerService("shop", "shop_db").Spec
	spec.TaskTemplate.Placement = &docker.Placement{Constraints: []string{"node.role==worker"}}
	for range 2 {
		spec = scaled(spec, 2, "w1")
	}
	if got := strings.Join(spec.TaskTemplate.Placement.Constraints, ","); got != "node.role==worker,node.id==w1" || *spec.Mode.Replicated.Replicas != 2 {
		t.Errorf("got constraints %s and %d replicas, want a single pin to w1 and 2 replicas", got, *spec.Mode.Replicated.Replicas)
	}
}

func TestCompletedOneShotTaskCountsAsStarted(t *testing.T) {
	for _, c := range []struct {
		state   docker.TaskState
		restart docker.RestartPolicyCondition
		want    bool
	}{
		{docker.TaskStateRunning, docker.RestartPolicyConditionAny, true},
		{docker.TaskStateComplete, docker.RestartPolicyConditionAny, false},
		{docker.TaskStateComplete, docker.RestartPolicyConditionOnFailure, true},
		{docker.TaskStateFailed, docker.RestartPolicyConditionOnFailure, false},
		{docker.TaskStateFailed, docker.RestartPolicyConditionNone, true},
	} {
		task := dockerTask("w1", c.state, 0)
		task.Spec.RestartPolicy = &docker.RestartPolicy{Condition: c.restart}
		if got := isStarted(task); got != c.want {
			t.Errorf("isStarted(%s, restart %s) = %v", c.state, c.restart, got)
		}
	}
	old := dockerTask("w1", docker.TaskStateRunning, 0)
	if old.DesiredState = docker.TaskStateRemove; isStarted(old) {
		t.Error("task being removed counts as started")
	}
}

func TestContainerCreated(t *testing.T) {
	for cause, want := range map[error]bool{
		&cli.ExitError{Code: 127}: true,
		errors.New("exec in shop/db.run.1: executable file not found in $PATH"):          true,
		errors.New("shop/db.run.1 did not start: pull postgres:17: unauthorized"):        false,
		&cli.ExitError{Code: 124, Err: errors.New("the command timed out after 1h0m0s")}: false,
	} {
		err := &RunError{Output: "pulling\n", Err: cause}
		if containerCreated(err) != want {
			t.Errorf("containerCreated(%q) = %v", err, !want)
		}
		if _, ok := errors.AsType[*cli.ExitError](err); ok {
			t.Errorf("%q would set the exit code of the migration", err)
		}
	}
}

// TestUndoAdvanceRestoresRecord checks the rollback path that restores the record without writing a
// file, and so works on a full disk.
func TestUndoAdvanceRestoresRecord(t *testing.T) {
	m := migration{stack: "shop", dataDir: t.TempDir(), record: record{Replicas: map[string]uint64{"shop_db": 2}}}
	for _, step := range []func() error{func() error { return m.savePhase(phaseStopping) }, m.advance, m.undoAdvance, m.undoAdvance} {
		if err := step(); err != nil {
			t.Fatal(err)
		}
	}
	reloaded := migration{stack: "shop", dataDir: m.dataDir}
	if _, err := reloaded.loadRecord(); err != nil || reloaded.record.Phase != phaseStopping || reloaded.record.Replicas["shop_db"] != 2 {
		t.Errorf("got record %+v, want phase stopping with 2 replicas (err: %v)", reloaded.record, err)
	}
}
