package policy_test

import (
	"testing"

	"github.com/gitswarm/gitswarm/policy"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestMountBelowAVolumeCountsOnlyIfItCanHoldTheData(t *testing.T) {
	const pg = "/var/lib/postgresql"
	for _, test := range []struct {
		declared, target, pgdata string
		readOnly, unkept         bool
	}{
		{declared: pg, target: pg + "/data", unkept: true},
		{declared: pg, target: pg + "/data", pgdata: pg + "/data/18"},
		{declared: pg, target: pg + "/18/docker"},
		{declared: pg, target: pg + "/18/docker", pgdata: pg + "/other", unkept: true},
		{declared: pg + "/data", target: "/pgdata", pgdata: "/pgdata"},
		{declared: "/var/lib/mysql", target: "/var/lib/mysql/dumps", unkept: true},
		{declared: "/var/www/html", target: "/var/www/html/wp-content"},
		{declared: "/data", target: "/data/app.conf", readOnly: true, unkept: true},
	} {
		mount := volume("data", test.target)
		mount.ReadOnly = test.readOnly
		service := serviceWith("db", swarm.TaskSpec{Mounts: []swarm.Mount{mount}, Env: map[string]string{"PGDATA": test.pgdata}})
		service.Image.Volumes = []string{test.declared}
		if got := policy.Unkept(service); (len(got) > 0) != test.unkept {
			t.Errorf("%+v: the unkept paths are %q", test, got)
		}
	}
}
