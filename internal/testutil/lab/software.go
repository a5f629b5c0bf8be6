package lab

import (
	"cmp"
	"context"
	"embed"
	"fmt"
	"net/http"
	"slices"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// software holds the files that images contain in addition to their Debian packages.
//
//go:embed software
var software embed.FS

// An image describes a Debian-based image that behaves like the official image of the same
// software.
type image struct {
	name     string
	packages []string          // Debian packages
	conda    []string          // for programs that Debian lacks: a conda environment, followed by their names
	setup    string            // shell command run at build time
	files    map[string]string // path in the image to file name in software
	user     string            // user to create, if any
	config   v1.Config

	tag   string                                       // "debian" unless set
	layer func(context.Context) (file string, _ error) // optional; goes on top of the packages
}

const searchPath = "PATH=/usr/local/bin:/usr/sbin:/usr/bin"

// applicationImages returns the images of the guestbook application and its dependencies.
func applicationImages() []image {
	none := struct{}{}
	return []image{postgresImage("postgres", "/var/lib/postgresql/data", "/var/lib/postgresql/data"), {
		name:     "redis",
		packages: []string{"redis-server"},
		setup:    "mkdir /data",
		files:    map[string]string{"usr/local/bin/start": "redis-start"},
		user:     "redis",
		config: v1.Config{
			Env:          []string{searchPath},
			Entrypoint:   []string{"start"},
			Cmd:          []string{"redis-server"},
			WorkingDir:   "/data",
			Volumes:      map[string]struct{}{"/data": none},
			ExposedPorts: map[string]struct{}{"6379/tcp": none},
		},
	}, {
		name:     "nginx",
		packages: []string{"nginx"},
		setup:    "rm -rf /etc/nginx/sites-*",
		files:    map[string]string{"etc/nginx/nginx.conf": "nginx.conf"},
		config: v1.Config{
			Env:          []string{searchPath},
			Cmd:          []string{"nginx", "-g", "daemon off;"},
			ExposedPorts: map[string]struct{}{"80/tcp": none},
			StopSignal:   "SIGQUIT",
		},
	}, {
		name:     "guestbook",
		packages: []string{"python3", "python3-psycopg2", "python3-redis"},
		setup:    "python3 -m compileall -q --invalidation-mode unchecked-hash /usr/lib/python3*",
		files:    map[string]string{"usr/local/bin/guestbook": "guestbook.py"},
		user:     "guests",
		config: v1.Config{
			Env:          []string{searchPath},
			Entrypoint:   []string{"guestbook"},
			Cmd:          []string{"web"},
			User:         "guests",
			ExposedPorts: map[string]struct{}{"8000/tcp": none},
		},
	}}
}

// postgresImage returns an image of Debian's PostgreSQL that declares a volume and keeps its data in dataDir.
func postgresImage(name, volume, dataDir string) image {
	return image{
		name:     name,
		packages: []string{"postgresql", "findutils", "grep", "mawk", "tar"},
		setup: "ln -s /usr/lib/postgresql/*/bin/* /usr/local/bin/; rm -rf /usr/lib/postgresql/*/lib/bitcode; mkdir /docker-entrypoint-initdb.d; " +
			"ln -s mawk /usr/bin/awk; " +
			"sed -i \"s/^#*listen_addresses.*/listen_addresses = '*'/\" /usr/share/postgresql/*/postgresql.conf.sample",
		files: map[string]string{"usr/local/bin/docker-entrypoint.sh": "postgres-entrypoint.sh"},
		user:  "postgres",
		config: v1.Config{
			Env:          []string{searchPath, "LANG=C.UTF-8", "PGDATA=" + dataDir},
			Entrypoint:   []string{"docker-entrypoint.sh"},
			Cmd:          []string{"postgres"},
			Volumes:      map[string]struct{}{volume: {}},
			ExposedPorts: map[string]struct{}{"5432/tcp": {}},
			StopSignal:   "SIGINT",
		},
	}
}

// prometheusImage returns the Prometheus image. It omits promtool, which is large.
func prometheusImage() image {
	return image{
		name:     "prometheus",
		packages: []string{"prometheus"},
		setup:    "rm /usr/bin/promtool; mkdir /prometheus; chown 65534:65534 /prometheus",
		config: v1.Config{
			Env:          []string{searchPath},
			Entrypoint:   []string{"prometheus"},
			User:         "65534:65534",
			Volumes:      map[string]struct{}{"/prometheus": {}},
			ExposedPorts: map[string]struct{}{"9090/tcp": {}},
		},
	}
}

// interpreterImages returns images that stand in for the official ones of Python, PHP and Node.js, with
// the frameworks that a Dockerfile would install.
func interpreterImages() []image {
	config := v1.Config{Env: []string{searchPath, "LANG=C.UTF-8"}}
	return []image{{
		name: "django", packages: []string{"python3-django", "python3-psycopg2"}, config: config,
		setup: "ln -s python3 /usr/bin/python; python3 -m compileall -q --invalidation-mode unchecked-hash /usr/lib/python3* || true",
	}, {
		name: "laravel", packages: []string{"php-laravel-framework", "php-cli"}, config: config,
		setup: "ln -sf /usr/bin/php8* /usr/bin/php; cd /etc/php/*/cli; for e in ctype fileinfo iconv mbstring tokenizer; do echo extension=$e; done >php.ini",
	}, {
		name: "node", packages: []string{"nodejs"}, config: config, setup: "rm -rf /usr/include",
	}}
}

// gunicornImage returns an image with Django, its drivers for PostgreSQL and MariaDB, and a WSGI server.
func gunicornImage() image {
	return image{
		name:     "gunicorn",
		packages: []string{"gunicorn", "python3-django", "python3-psycopg2", "python3-mysqldb"},
		setup:    "python3 -m compileall -q --invalidation-mode unchecked-hash /usr/lib/python3* || true",
		config:   v1.Config{Env: []string{searchPath, "LANG=C.UTF-8"}},
	}
}

// PushInterpreters pushes django, laravel and node, built from Debian packages, with the tag "debian".
func (c *Cluster) PushInterpreters(ctx context.Context) error {
	for _, interpreter := range interpreterImages() {
		if err := interpreter.push(ctx, c.Registry, c.pusher); err != nil {
			return err
		}
	}
	return nil
}

// PushMonitoring pushes a Prometheus image, built from the Debian package, with the tag "debian".
func (l *Lab) PushMonitoring(ctx context.Context) error {
	return prometheusImage().push(ctx, l.Registry, remote.DefaultTransport)
}

// PushMonitoring is like Lab.PushMonitoring but pushes to the cluster's registry.
func (c *Cluster) PushMonitoring(ctx context.Context) error {
	return prometheusImage().push(ctx, c.Registry, c.pusher)
}

// PushSoftware pushes the named images, or by default all of postgres, redis, nginx and guestbook
// (a web application with a worker and migrations). They are built from Debian packages and tagged
// "debian". The first build on a machine takes minutes.
func (c *Cluster) PushSoftware(ctx context.Context, names ...string) error {
	return pushSoftware(ctx, c.Registry, c.pusher, names...)
}

// PushSoftware is like Cluster.PushSoftware but pushes to the lab's registry.
func (l *Lab) PushSoftware(ctx context.Context, names ...string) error {
	return pushSoftware(ctx, l.Registry, remote.DefaultTransport, names...)
}

// DownloadSoftware caches the Debian packages of an image, so that PushSoftware needs no internet access for them.
func DownloadSoftware(ctx context.Context, name string) error {
	for _, program := range applicationImages() {
		if program.name == name {
			_, err := debianLayer(ctx, program.setup, program.packages...)
			return err
		}
	}
	return fmt.Errorf("download software: unknown image %q", name)
}

// pushSoftware pushes the named images, or those of the guestbook if names is empty. The image postgres18
// has the directory layout of PostgreSQL 18, and the same programs as postgres. It, mariadb and gunicorn are pushed
// only by name, and postgres:15 and postgres:18 only by name and tag.
func pushSoftware(ctx context.Context, registry string, transport http.RoundTripper, names ...string) error {
	images := applicationImages()
	if len(names) > 0 {
		images = append(images, postgresImage("postgres18", "/var/lib/postgresql", "/var/lib/postgresql/18/docker"))
		images = append(images, mariadbImage(), gunicornImage())
		images = append(images, versionedPostgresImages()...)
	}
	for _, program := range images {
		if len(names) > 0 && !slices.Contains(names, strings.TrimSuffix(program.name+":"+program.tag, ":")) {
			continue
		}
		if err := program.push(ctx, registry, transport); err != nil {
			return err
		}
	}
	return nil
}

func (i image) push(ctx context.Context, registry string, transport http.RoundTripper) error {
	file, err := debianLayer(ctx, i.setup, i.packages...)
	if err != nil {
		return err
	}
	archives := []string{file}
	if len(i.conda) > 0 {
		if file, err = condaLayer(ctx, i.conda[0], i.conda[1:]...); err != nil {
			return err
		}
		archives = append(archives, file)
	}
	if i.layer != nil {
		if file, err = i.layer(ctx); err != nil {
			return err
		}
		archives = append(archives, file)
	}
	var programs []v1.Layer
	for _, file := range archives {
		layer, err := onceFor(file, func() (v1.Layer, error) { return tarball.LayerFromFile(file, tarball.WithMediaType(types.OCILayer)) })
		if err != nil {
			return fmt.Errorf("read %s: %w", file, err)
		}
		programs = append(programs, layer)
	}
	files := map[string]string{
		"etc/passwd":        "root:x:0:0::/root:/bin/sh\nwww-data:x:33:33::/var/www:/bin/sh\n",
		"etc/group":         "root:x:0:\nwww-data:x:33:\n",
		"etc/nsswitch.conf": "hosts: files dns\n",
	}
	if i.user != "" {
		files["etc/passwd"] += i.user + ":x:999:999::/tmp:/bin/sh\n"
		files["etc/group"] += i.user + ":x:999:\n"
	}
	for path, name := range i.files {
		text, err := software.ReadFile("software/" + name)
		if err != nil {
			return err
		}
		files[path] = string(text)
	}
	extra, err := layerOf(files, nil)
	if err != nil {
		return fmt.Errorf("build image %s: %w", i.name, err)
	}
	return send(registry, transport, i.name+":"+cmp.Or(i.tag, "debian"), i.config, append(programs, extra)...)
}
