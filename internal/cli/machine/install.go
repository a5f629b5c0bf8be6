package machine

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/gitswarm/gitswarm/packaging"
)

// installers maps a package file extension to the shell script that installs the file $f. The
// caller verifies the checksum of $f first, so a truncated upload changes nothing. The dpkg options
// keep an existing configuration file, which avoids a prompt.
var installers = map[string]string{
	".deb": `install() { DEBIAN_FRONTEND=noninteractive apt-get -qq -y -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold install "$f" >&2; }
install || { apt-get -qq update >&2; install; }`,
	".rpm":    `if command -v dnf >/dev/null; then dnf -q -y install "$f" >&2; elif command -v zypper >/dev/null; then zypper -q -n install --allow-unsigned-rpm "$f" >&2; else yum -q -y install "$f" >&2; fi`,
	".tar.gz": `tar -C /usr/local -xzf "$f"`,
}

// install uploads a package to the host, verifies its checksum and installs it.
func install(ctx context.Context, r *remote, f facts, file string) error {
	content, ext, err := loadPackage(f, file)
	if err != nil {
		return err
	}
	sum := sha256.Sum256(content)
	script := fmt.Sprintf(`set -e
d=$(mktemp -d)
trap 'rm -rf "$d"' EXIT
chmod 755 "$d"
f=$d/gitswarm%s
cat >"$f"
echo "%s  $f" | sha256sum -c --status || { echo "checksum mismatch: the upload is incomplete" >&2; exit 1; }
%s
`, ext, hex.EncodeToString(sum[:]), installers[ext])
	if _, err := r.run(ctx, bytes.NewReader(content), f.asRoot(script)); err != nil {
		return fmt.Errorf("install gitswarm: %w", err)
	}
	return nil
}

// asRoot wraps script so that it runs with root's PATH, using sudo if the SSH user is not root.
func (f facts) asRoot(script string) string {
	script = "export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin\n" + script
	if f["root"] == "sudo" {
		return "sudo -n sh -c " + quote(script)
	}
	return script
}

// loadPackage reads the package that matches the host from the given file or directory. If no path
// is given, it packs the local binaries instead.
func loadPackage(f facts, path string) (content []byte, ext string, err error) {
	if path == "" {
		content, err = packLocalBinaries(f)
		return content, ".tar.gz", err
	}
	names, err := listPackages(path)
	if err != nil {
		return nil, "", err
	}
	name, err := f.selectPackage(names)
	if err != nil {
		return nil, "", err
	}
	content, err = os.ReadFile(name)
	for ext = range installers {
		if strings.HasSuffix(name, ext) {
			return content, ext, err
		}
	}
	return nil, "", fmt.Errorf("%s is not a deb, rpm or tar.gz file", name)
}

// packLocalBinaries returns a tarball of the local gitswarm binaries with the same layout as `make
// packages`.
func packLocalBinaries(f facts) ([]byte, error) {
	if runtime.GOOS != "linux" {
		return nil, fmt.Errorf("the local binary is built for %s, but the host needs a Linux build; pass a package with --package", runtime.GOOS)
	}
	if f.arch() != runtime.GOARCH {
		return nil, fmt.Errorf("the host architecture is %s, but the local binary is built for %s; run `GOARCH=%s make packages` and pass --package dist",
			f["machine"], runtime.GOARCH, f.arch())
	}
	executable, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("find the local gitswarm binary: %w", err)
	}
	var packed bytes.Buffer
	zipped, _ := gzip.NewWriterLevel(&packed, gzip.BestSpeed) // cannot fail: the level is valid
	w := tar.NewWriter(zipped)
	add := func(name string, mode int64, text []byte) error {
		if err := w.WriteHeader(&tar.Header{Name: name, Mode: mode, Size: int64(len(text))}); err != nil {
			return err
		}
		_, err := w.Write(text)
		return err
	}
	for _, name := range []string{"gitswarm", "gitswarm-shim", "gitswarm-client", "gitswarm-builder"} {
		text, err := os.ReadFile(filepath.Join(filepath.Dir(executable), name))
		if errors.Is(err, os.ErrNotExist) && name != "gitswarm" { // the others are optional
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("read the local gitswarm binary: %w (use --package instead)", err)
		}
		if err := add("bin/"+name, 0o755, text); err != nil {
			return nil, err
		}
	}
	if err := add("lib/systemd/system/gitswarm.service", 0o644, packaging.Unit); err != nil {
		return nil, err
	}
	err = errors.Join(w.Close(), zipped.Close())
	return packed.Bytes(), err
}
