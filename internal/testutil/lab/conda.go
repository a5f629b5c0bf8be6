package lab

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// condaScript packs programs of a conda environment ($2), with the libraries that they load from
// there, into a layer ($1).
const condaScript = `set -euo pipefail
layer=$1
cd "$2/bin"
shift 2
{ printf 'bin/%s\n' "$@"; ldd "$@" | sed -n "s|.*=> ${PWD%/bin}/.*/\([^/ ]*\) (.*|lib/\1|p" | sort -u; } |
	tar -c -C .. --dereference --hard-dereference --numeric-owner --mtime=@0 --transform 's|^|usr/local/|' --files-from - | gzip -1 -n >"$layer.partial"
mv "$layer.partial" "$layer"
`

// condaLayer returns the path of a compressed layer that has programs in /usr/local/bin. They come
// from one of the environments that scripts/databases installs.
func condaLayer(ctx context.Context, environment string, programs ...string) (file string, err error) {
	cache, lock, err := lockCache()
	if err != nil {
		return "", err
	}
	defer lock.Close()
	prefix := filepath.Join(filepath.Dir(cache), "gitswarm-databases", environment)
	installed, err := os.Stat(filepath.Join(prefix, "packages"))
	if err != nil {
		return "", fmt.Errorf("find %s, which `scripts/databases %s` installs: %w", strings.Join(programs, " and "), environment, err)
	}
	key := sha256.Sum256(fmt.Appendf(nil, "%s %v %d", condaScript, programs, installed.ModTime().Unix()))
	file = filepath.Join(cache, fmt.Sprintf("%s-%x.tar.gz", environment, key[:8]))
	if _, err := os.Stat(file); !errors.Is(err, fs.ErrNotExist) {
		return file, err
	}
	return file, runIn(ctx, cache, "bash", append([]string{"-c", condaScript, "layer", file, prefix}, programs...)...)
}
