package dbserver

import (
	"testing"

	"github.com/gitswarm/gitswarm/internal/security/secretspec"
	"github.com/gitswarm/gitswarm/swarm"
)

func volume(name, target string) swarm.Mount {
	return swarm.Mount{Kind: swarm.MountVolume, Source: name, Target: target}
}

func TestCommandTellsServerFromClient(t *testing.T) {
	for _, c := range []struct {
		image               string
		entrypoint, command []string
		want                role
	}{
		{"postgres:17", nil, nil, roleServer},
		{"postgres:17", nil, []string{"-c", "fsync=off"}, roleServer},
		{"postgres:17", nil, []string{"postgres", "--single"}, roleServer},
		{"postgres:17", nil, []string{"bash", "-ec", "chown postgres /x && exec docker-entrypoint.sh postgres"}, roleServer},
		{"postgres:17", []string{"/wrapper.sh"}, []string{"postgres"}, roleServer},
		{"postgres:17", nil, []string{"su", "postgres", "-c", "'pg_ctl start'"}, roleServer},
		{"postgres:17", nil, []string{"psql", "-U", "postgres"}, roleClient},
		{"postgres:17", nil, []string{"gosu", "postgres", "psql"}, roleClient},
		{"postgres:17", nil, []string{"sh", "-c", "while true; do pg_dump -h db \\\n postgres; sleep 60; done"}, roleClient},
		{"postgres:17", nil, []string{"postgres", "--version"}, roleClient},
		{"postgres:17", []string{"pg_dump"}, []string{"-h", "db"}, roleClient},
		{"postgres:17", nil, []string{"bash"}, roleClient},
		{"postgres:17", nil, []string{"sh", "/start.sh"}, roleUnknown},
		{"postgres:17", nil, []string{secretspec.Redacted}, roleUnknown},
		{"localhost:5000/mariadb@sha256:00", nil, []string{"--skip-name-resolve"}, roleServer},
		{"mysql:8", nil, []string{"mysql", "-h", "db"}, roleClient},
		{"redis", nil, []string{"/etc/redis.conf"}, roleServer},
		{"redis", nil, []string{"redis-server", "/etc/s.conf", "--sentinel"}, roleClient},
		{"mongo:8", nil, []string{"mongos"}, roleClient},
		{"mcr.microsoft.com/mssql/server:2022-latest", nil, nil, roleServer},
		{"nginx", nil, nil, roleClient},
	} {
		service := swarm.Service{Task: swarm.TaskSpec{Image: c.image, Entrypoint: c.entrypoint, Command: c.command}}
		if server, found := Of(&service); found != (c.want != roleClient) || server.Assumed != (c.want == roleUnknown) {
			t.Errorf("%s %q %q: got %+v, %t, want role %d", c.image, c.entrypoint, c.command, server, found, c.want)
		}
		run := swarm.TaskSpec{Image: c.image, Once: &swarm.Once{Entrypoint: c.entrypoint, Command: c.command}}
		if _, found := OfTask(&run, swarm.DatabaseImage{}, true); found != (c.want == roleServer) {
			t.Errorf("one-off %s %q %q is a server: %t", c.image, c.entrypoint, c.command, found)
		}
	}
}

func TestDerivedImageIsRecognizedByItsMetadata(t *testing.T) {
	postgres := swarm.ImageFacts{Ports: []string{"5432/tcp"}, Volumes: []string{"/var/lib/postgresql"}}
	for _, c := range []struct {
		image string
		facts swarm.ImageFacts
		want  swarm.DatabaseType
	}{
		{"acme/db", postgres, swarm.Postgres},
		{"acme/postgres-backup-local", postgres, ""},
		{"acme/pgbouncer", swarm.ImageFacts{Ports: []string{"5432/tcp"}}, ""},
		{"acme/app", swarm.ImageFacts{Database: swarm.Redis, Volumes: []string{"/data"}}, ""},
		{"acme/db", swarm.ImageFacts{Database: swarm.MariaDB, Ports: []string{"3306/tcp"}}, swarm.MariaDB},
	} {
		service := swarm.Service{Image: c.facts, Task: swarm.TaskSpec{Image: c.image}}
		server, _ := Of(&service)
		onNode, _ := OfTask(&service.Task, ImageOf(&service), false)
		if server.Type != c.want || onNode.Product != server.Product {
			t.Errorf("%s: got %+v, and %+v on a node, want type %q", c.image, server, onNode, c.want)
		}
	}
}

func TestServersShareFilesOnlyInTheSameDirectory(t *testing.T) {
	const data = "/var/lib/postgresql/data"
	files := func(m swarm.Mount, pgdata string) []Files {
		return FilesOf("shop", &swarm.Service{Task: swarm.TaskSpec{Image: "postgres", Mounts: []swarm.Mount{m}, Env: map[string]string{"PGDATA": pgdata}}})
	}
	bind := func(source, target string) swarm.Mount {
		return swarm.Mount{Kind: swarm.MountBind, Source: source, Target: target}
	}
	nfs := func(device string, options ...string) swarm.Mount {
		return swarm.Mount{Kind: swarm.MountFilesystem, Filesystem: "nfs", Source: device, Options: options, Target: data}
	}
	readOnly := volume("a", data)
	readOnly.ReadOnly = true
	for name, c := range map[string]struct {
		a, b []Files
		want bool
	}{
		"one volume":           {files(volume("a", data), ""), files(volume("a", data), ""), true},
		"other mount point":    {files(volume("a", data), ""), files(volume("a", "/pg"), "/pg"), true},
		"two volumes":          {files(volume("a", data), ""), files(volume("b", data), ""), false},
		"two directories":      {files(volume("a", "/pg"), "/pg/1"), files(volume("a", "/pg"), "/pg/2"), false},
		"volume of dumps":      {files(volume("a", "/dumps"), ""), files(volume("a", "/dumps"), ""), false},
		"read-only":            {files(volume("a", data), ""), files(readOnly, ""), false},
		"anonymous":            {files(volume("", data), ""), files(volume("", data), ""), false},
		"parent host path":     {files(bind("/srv/pg/data", data), ""), files(bind("/srv/pg", "/var/lib/postgresql"), ""), true},
		"share spelled twice":  {files(nfs("nas:/pg"), ""), files(nfs(":/pg/", "addr=nas"), ""), true},
		"share of other hosts": {files(nfs(":/pg", "addr=a"), ""), files(nfs(":/pg", "addr=b"), ""), false},
	} {
		if _, got := Common(c.a, c.b); got != c.want {
			t.Errorf("%s: share files = %t, want %t", name, got, c.want)
		}
	}
}
