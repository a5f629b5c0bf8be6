package machine

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"debug/buildinfo"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/packaging"
)

var (
	//go:embed scripts/install.sh
	installScript string
	//go:embed scripts/repack.sh
	repackScript string
	//go:embed scripts/switch_to_package.sh
	switchToPackageScript string
)

const tarball = ".tar.gz"

// A packageFile is a deb, an rpm or a tarball.
type packageFile struct {
	format  string // file extension
	content []byte
}

func formatOf(name string) string {
	if strings.HasSuffix(name, tarball) {
		return tarball
	}
	return filepath.Ext(name)
}

func readPackage(name string) (packageFile, error) {
	content, err := os.ReadFile(name)
	return packageFile{formatOf(name), content}, err
}

// install uploads a package to the host, verifies its checksum and installs it.
func (h *Host) install(ctx context.Context, p packageFile) error {
	script := fmt.Sprintf("set -- %s %x\n%s", quote(p.format), sha256.Sum256(p.content), installScript)
	if _, err := h.run(ctx, bytes.NewReader(p.content), h.facts.asRoot(script)); err != nil {
		return fmt.Errorf("install gitswarm: %w", err)
	}
	return nil
}

// asRoot wraps script so that it runs with root's PATH and the host's own daemon, using
// sudo if the SSH user is not root.
func (f facts) asRoot(script string) string {
	script = "export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin GITSWARM_HOST=" + cli.DefaultHost + "\n" + script
	if f["root"] == "sudo" {
		return "sudo -n sh -c " + quote(script)
	}
	return script
}

// loadPackage reads the package that matches a host from the given file or directory. Without a path,
// it uses the manager's installed package if that fits, and otherwise the local binaries.
func (c *Cluster) loadPackage(ctx context.Context, f facts, path string) (packageFile, error) {
	if path == "" {
		if deb, err := c.repack(ctx, f); err != nil || deb != "" {
			return packageFile{".deb", []byte(deb)}, err
		}
		content, err := packLocalBinaries(f)
		return packageFile{tarball, content}, err
	}
	names, err := listPackages(path)
	if err != nil {
		return packageFile{}, err
	}
	name, err := f.selectPackage(names)
	if err != nil {
		return packageFile{}, err
	}
	return readPackage(name)
}

// repack rebuilds the deb that is installed on the server of an ssh:// context, or else on this host. It
// returns "" if there is none that fits the host that f describes.
func (c *Cluster) repack(ctx context.Context, f facts) (string, error) {
	source := login{destination: "this host", local: true}
	if gateway := sshGateway(c.Client.Host()); gateway != nil {
		source = login{destination: gateway.String(), hostKey: noHostKey}
	}
	if f["packages"] != "deb" || source.local && runtime.GOOS != "linux" {
		return "", nil
	}
	r, err := connect(ctx, source, c.App.Stderr)
	if err != nil {
		return "", err
	}
	defer r.close()
	deb, err := r.run(ctx, nil, `[ "$(uname -m)" = `+quote(f["machine"])+" ] || exit 0\n"+repackScript)
	if err != nil {
		return "", fmt.Errorf("copy the installed package: %w (use --package instead)", err)
	}
	return deb, nil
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
	if info, err := buildinfo.ReadFile(filepath.Join(filepath.Dir(executable), "gitswarm")); err != nil || strings.HasSuffix(info.Path, "-client") {
		return nil, errors.New("this computer has only the gitswarm client; pass a package with --package")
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
