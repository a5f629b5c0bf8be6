package runs

import (
	"slices"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestRestoreTaskMountsOnlyStagedCopy(t *testing.T) {
	service := swarm.Service{Name: "db", Backup: &swarm.BackupPolicy{}, Task: swarm.TaskSpec{
		Health: &swarm.Healthcheck{}, HostNet: true, HostPorts: []swarm.Port{{Target: 5432}},
		Networks: []swarm.Attachment{{Network: "default", Aliases: []string{"pg"}}},
		Mounts:   []swarm.Mount{{Kind: swarm.MountVolume, Source: "data", Target: "/data"}, {Kind: swarm.MountVolume, Source: "logs", Target: "/logs"}},
	}}
	r := swarm.Restore{Volume: "shop/data", ID: "1", Service: "shop/db", Phase: swarm.RestoreLoading}
	spec := RestoreSpec("shop/db.run.1", service, r, false)
	if spec.Mounts[0].Source != string(r.StagedVolume()) || spec.Mounts[1].Source != "" || spec.Once.Restore.Shadowed["/logs"] != "shop/logs" {
		t.Errorf("mounts = %+v, shadowed = %v", spec.Mounts, spec.Once.Restore.Shadowed)
	}
	if service.Task.Mounts[0].Source != "data" {
		t.Error("the service's own spec was modified")
	}
	if spec.Health == nil || spec.HostNet || spec.HostPorts != nil || len(spec.Networks) != 1 {
		t.Errorf("spec = %+v, want the health check and the networks, but nothing of the host's network", spec)
	}
	if !slices.Contains(spec.ExtraHosts, swarm.Host{Name: "pg", Address: "127.0.0.1"}) {
		t.Errorf("hosts = %v, want the alias to resolve to the task itself", spec.ExtraHosts)
	}

	r.Staging.Drill = true
	if spec := RestoreSpec("shop/db.run.1", service, r, true); spec.Networks != nil || spec.Health != nil || !spec.Waits() {
		t.Errorf("idle task of a drill = %+v, want no network, health check or program", spec)
	}
}
