package lab

import (
	"context"
	"os"
	"path/filepath"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

// patroniImage returns the equivalent of the Dockerfile in examples/postgres-ha, whose base image
// the lab cannot pull.
func patroniImage() image {
	return image{
		name:     "patroni",
		packages: []string{"patroni", "curl", "libc-bin", "postgresql", "python3-consul", "python3-psycopg2"},
		setup: "ln -s /usr/lib/postgresql/*/bin/* /usr/local/bin/; rm -rf /usr/lib/postgresql/*/lib/bitcode; " +
			"rm /usr/lib/postgresql/*/lib/llvmjit.so; " + // the layer has no LLVM, so the queries of pg_rewind would fail
			"python3 -m compileall -q --invalidation-mode unchecked-hash /usr/lib/python3*; " +
			"install -d -o 999 -g 999 /var/lib/postgresql /run/postgresql",
		user:   "postgres",
		config: v1.Config{Env: []string{searchPath, "LANG=C.UTF-8"}, User: "postgres"},
	}
}

// CopyPostgresHA copies examples/postgres-ha to dir, and replaces the image that it builds with the lab's.
func (c *Cluster) CopyPostgresHA(ctx context.Context, dir string) error {
	example, err := Example(ctx, "postgres-ha")
	if err != nil {
		return err
	}
	if err := os.CopyFS(dir, os.DirFS(example)); err != nil {
		return err
	}
	file := filepath.Join(dir, "compose.yaml")
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	edited := strings.ReplaceAll(string(text), "build: image", "image: "+c.Registry+"/patroni:debian")
	if err := os.WriteFile(file, []byte(edited), 0o644); err != nil {
		return err
	}
	return patroniImage().push(ctx, c.Registry, c.pusher)
}
