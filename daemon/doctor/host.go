package doctor

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

// Host holds the daemon's settings that decide what a host needs.
type Host struct {
	DataDir    string
	Runtime    string // empty for crun or runc
	Containerd string // empty for the built-in one
}

// Ready runs only the checks without which no container starts, and returns their failures.
func (h Host) Ready(ctx context.Context) error {
	checks := h.essentialChecks()
	if h.Runtime != "" { // otherwise the daemon picks one that works
		checks = append(checks, namedCheck{"runtime", func() Finding { return h.checkRuntime(ctx) }})
	}
	errs := make([]error, len(checks))
	var running sync.WaitGroup
	for i, c := range checks {
		running.Go(func() {
			if f := c.check(); f.Result == "fail" {
				errs[i] = fmt.Errorf("%s: %s → %s", c.name, f.Text, f.Remedy)
			}
		})
	}
	running.Wait()
	return errors.Join(errs...)
}

type namedCheck struct {
	name  string
	check func() Finding
}

func (h Host) essentialChecks() []namedCheck {
	return append(kernelChecks(), namedCheck{"data directory", h.checkDataDir})
}

func kernelChecks() []namedCheck {
	return []namedCheck{
		{"overlayfs", checkOverlay},
		{"namespaces", checkNamespaces},
		{"nftables", checkNftables},
		{"bridge", func() Finding { return checkLink("bridge", "bridge") }},
		{"veth", func() Finding { return checkLink("veth", "veth") }},
	}
}

// checkRuntime tests the configured containerd and OCI runtime, or else the default ones.
func (h Host) checkRuntime(ctx context.Context) Finding {
	root := os.Geteuid() == 0
	if h.Containerd != "" && root {
		if err := runtime.Check(ctx, runtime.Config{Runner: h.Runtime, Socket: h.Containerd}); err != nil {
			return Fail("check containerd and runtime in the daemon's configuration", "%v", err)
		}
	}
	if h.Runtime == "" {
		return checkRuntime(ctx)
	}
	const remedy = "install it, or change runtime in the daemon's configuration and restart the daemon"
	path, err := exec.LookPath(h.Runtime)
	if err == nil && root {
		err = runtime.TryRunner(ctx, path)
	}
	if err != nil {
		return Fail(remedy, "%s does not work: %v", h.Runtime, err)
	}
	return runtimeVersion(ctx, path, remedy)
}

func (h Host) checkDataDir() Finding {
	var fs unix.Statfs_t
	if err := unix.Statfs(existingParent(h.DataDir), &fs); err != nil {
		return Warn("", "check %s: %v", h.DataDir, err)
	}
	f := h.judgeFileSystem(fs)
	if f.Result == "fail" && os.Geteuid() != 0 { // this user may see only an ancestor of the directory
		f.Result = "warn"
	}
	return f
}

func (h Host) judgeFileSystem(fs unix.Statfs_t) Finding {
	const remedy = "set data_dir in the daemon's configuration to a directory on another file system, and restart the daemon"
	switch {
	case fs.Flags&unix.ST_RDONLY != 0:
		return Fail(remedy, "%s is mounted read-only", h.DataDir)
	case fs.Flags&unix.ST_NOEXEC != 0: // the shim runs from there
		return Fail(remedy, "%s is mounted with noexec", h.DataDir)
	case h.Containerd == "" && (fs.Type == unix.OVERLAYFS_SUPER_MAGIC || fs.Type == unix.NFS_SUPER_MAGIC):
		return Fail(remedy, "%s is on overlayfs or NFS, which cannot hold a container's writable layer", h.DataDir)
	}
	return Pass("%s", h.DataDir)
}

// existingParent returns dir if it exists, or else its closest ancestor that does.
func existingParent(dir string) string {
	if _, err := os.Stat(dir); err == nil || dir == filepath.Dir(dir) {
		return dir
	}
	return existingParent(filepath.Dir(dir))
}

func checkShim() Finding {
	if err := runtime.CheckShim(); err != nil {
		return Warn("install gitswarm-shim next to gitswarm, or build with CGO_ENABLED=0", "exec, health checks and init cannot run: %v", err).
			causing(swarm.HostUnfit)
	}
	return Pass("statically linked")
}

func checkCertificates() Finding {
	for _, bundle := range []string{"/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt"} {
		if info, err := os.Stat(bundle); err == nil && info.Size() > 0 && os.Getenv("SSL_CERT_FILE") == "" {
			return Pass("CA certificates are installed") // a loaded pool would stay in the daemon's memory
		}
	}
	if roots, err := x509.SystemCertPool(); err != nil || roots.Equal(x509.NewCertPool()) {
		return Warn(installing("ca-certificates")+", and restart the daemon", "no CA certificates: public registries and git servers are not trusted").
			causing(swarm.HostAtRisk)
	}
	return Pass("CA certificates are installed")
}
