package lab

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// versionedPostgresImages returns postgres:15 and postgres:18, which declare their versions like the official images.
// The second needs `scripts/databases postgres`.
func versionedPostgresImages() []image {
	old := postgresImage("postgres", "/var/lib/postgresql/data", "/var/lib/postgresql/data")
	old.tag, old.config.Env = "15", append(old.config.Env, "PG_MAJOR=15")
	current := postgresImage("postgres", "/var/lib/postgresql", "/var/lib/postgresql/18/docker")
	current.tag, current.config.Env, current.layer = "18", append(current.config.Env, "PG_MAJOR=18"), postgresLayer
	current.config.Env[0] = "PATH=/opt/postgres/bin:/usr/local/bin:/usr/sbin:/usr/bin"
	return []image{old, current}
}

// postgresScript packs the conda environment $2 into the layer $1. The server has the path of its modules
// compiled in, so a link leads there.
const postgresScript = `set -euo pipefail
root=$(mktemp -d "$1.XXXXXX")
trap 'rm -rf "$root"' EXIT
umask 022
mkdir -p "$root/opt/postgres" "$root${2%/*}"
cp -a "$2"/{bin,lib,share} "$root/opt/postgres"
rm -rf "$root"/opt/postgres/{lib/{*.a,bitcode,llvmjit*},share/{doc,locale,man,terminfo}}
ln -s /opt/postgres "$root$2"
sed -i "s/^#*listen_addresses.*/listen_addresses = '*'/; s/^#jit = on/jit = off/; s|^#*unix_socket_directories.*|unix_socket_directories = '/run/postgresql, /tmp'|" \
	"$root/opt/postgres/share/postgresql.conf.sample"
chmod 755 "$root"
tar -c -C "$root" --numeric-owner --mtime=@0 . | gzip -1 -n >"$1.partial"
mv "$1.partial" "$1"
`

// postgresLayer returns the path of a compressed layer that has PostgreSQL 18 in /opt/postgres.
func postgresLayer(ctx context.Context) (file string, err error) {
	cache, lock, err := lockCache()
	if err != nil {
		return "", err
	}
	defer lock.Close()
	prefix := filepath.Join(filepath.Dir(cache), "gitswarm-databases", "postgres")
	installed, err := os.Stat(filepath.Join(prefix, "packages"))
	if err != nil {
		return "", fmt.Errorf("find PostgreSQL 18, which `scripts/databases postgres` installs: %w", err)
	}
	key := sha256.Sum256(fmt.Appendf(nil, "%s %d", postgresScript, installed.ModTime().Unix()))
	file = filepath.Join(cache, fmt.Sprintf("postgres-18-%x.tar.gz", key[:8]))
	if _, err := os.Stat(file); !errors.Is(err, fs.ErrNotExist) {
		return file, err
	}
	return file, runIn(ctx, cache, "bash", "-c", postgresScript, "layer", file, prefix)
}
