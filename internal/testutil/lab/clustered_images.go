package lab

import (
	"context"
	"fmt"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

// clusteredImages returns the images of applications whose members form a quorum. In each, the
// server is the container's first process.
func clusteredImages() []image {
	return []image{{
		name:     "etcd",
		packages: []string{"etcd-server", "etcd-client"},
		config:   v1.Config{Env: []string{searchPath}},
	}, {
		// MongoDB 5 is the last version with the mongo shell. mongosh needs seconds of CPU to start.
		name:     "mongodb",
		packages: []string{"libc-bin"},
		conda:    []string{"mongodb5", "mongod", "mongo"},
		setup:    "ln -s mongo /usr/local/bin/mongosh; install -d -o 999 -g 999 /data/db /data/configdb",
		user:     "mongodb",
		config:   v1.Config{Env: []string{searchPath}, User: "mongodb", Volumes: map[string]struct{}{"/data/db": {}, "/data/configdb": {}}},
	}, {
		name:     "rabbitmq",
		packages: []string{"rabbitmq-server", "grep", "mawk", "libc-bin"},
		setup: "ln -s mawk /usr/bin/awk; install -d -o 999 -g 999 /var/lib/rabbitmq /var/log/rabbitmq /etc/rabbitmq; " +
			"cd /usr/lib/erlang/erts-*/bin; mv beam.smp /usr/local/bin/; ln -s /usr/local/bin/beam.smp .", // a path without a version
		user: "rabbitmq",
		config: v1.Config{
			Env: []string{
				searchPath, "LANG=C.UTF-8", "HOME=/var/lib/rabbitmq", "RABBITMQ_MNESIA_BASE=/var/lib/rabbitmq/data",
				"RABBITMQ_ALLOW_INPUT=1", // the script then uses exec
			},
			Cmd:  []string{"/usr/lib/rabbitmq/bin/rabbitmq-server"},
			User: "rabbitmq", Volumes: map[string]struct{}{"/var/lib/rabbitmq": {}},
		},
	}, {
		name:     "galera",
		packages: []string{"galera-4", "mariadb-server", "grep", "findutils", "diffutils", "hostname"},
		setup:    "ln -s gawk /usr/bin/awk; install -d -o 999 -g 999 /var/lib/mysql",
		user:     "mysql",
		config:   v1.Config{Env: []string{searchPath}, Volumes: map[string]struct{}{"/var/lib/mysql": {}}},
	}}
}

// PushClustered pushes etcd, mongodb, rabbitmq or galera, and returns the image's reference.
func (c *Cluster) PushClustered(ctx context.Context, name string) (reference string, err error) {
	for _, i := range clusteredImages() {
		if i.name == name {
			return c.Registry + "/" + name + ":debian", i.push(ctx, c.Registry, c.pusher)
		}
	}
	return "", fmt.Errorf("push image: unknown application %q", name)
}
