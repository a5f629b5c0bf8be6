package runtime

import (
	"crypto/sha256"
	"debug/elf"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"

	"github.com/gitswarm/gitswarm/internal/util/buildid"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/nodeagent/runtime/shim"
)

// shimBinary is the small binary that is the shim where it is installed beside
// the daemon's.
const shimBinary = "gitswarm-shim"

// keepBuild keeps a copy of the shim's binary in dir, so that the containers
// of this build can be stopped, executed in and removed after an upgrade put
// another in its place. It returns the path of the copy.
func keepBuild(dir, source string) (string, error) {
	source, err := findShim(source)
	if err != nil {
		return "", fmt.Errorf("find shim binary: %w", err)
	}
	id, err := buildID(source)
	if err != nil {
		return "", fmt.Errorf("identify build of %s: %w", source, err)
	}

	path := filepath.Join(dir, id, shim.Name)
	if err := keepScript(cleaner(path)); err != nil {
		return "", fmt.Errorf("save shim binary: %w", err)
	}
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	fresh := path + "." + chance()
	if err := copyFile(source, fresh); err != nil {
		return "", fmt.Errorf("save shim binary: %w", err)
	}
	if err := os.Rename(fresh, path); err != nil {
		return "", fmt.Errorf("save shim binary: %w", err)
	}
	return path, nil
}

// keepScript writes the script unless it is there; after a power cut it may be empty.
func keepScript(path string) error {
	if there, err := os.ReadFile(path); err == nil && string(there) == shim.Script {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return atomicfile.Write(path, []byte(shim.Script), atomicfile.Options{Mode: 0o755, NoSync: true})
}

// cleaner is the program beside a kept build that containerd calls when a shim
// has gone.
func cleaner(shim string) string { return filepath.Join(filepath.Dir(shim), "shim-has-gone") }

// findShim is source, or the shim's own binary beside this executable, or this
// executable.
func findShim(source string) (string, error) {
	if source != "" {
		return filepath.Abs(source)
	}
	self, err := os.Executable()
	if err != nil {
		return "", err
	}
	beside := filepath.Join(filepath.Dir(self), shimBinary)
	if info, err := os.Stat(beside); err == nil && info.Mode().IsRegular() {
		return beside, nil
	}
	return "/proc/self/exe", nil // self, even if its file was replaced since
}

// buildID names a binary by what the linker says it is, which is quick to
// read, or by its content.
func buildID(path string) (string, error) {
	id, err := buildid.Read(path)
	if err != nil {
		return "", err
	}
	if id == "" {
		return hashFile(path)
	}
	sum := sha256.Sum256([]byte(id))
	return hex.EncodeToString(sum[:8]), nil
}

func hashFile(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	sum := sha256.New()
	if _, err := io.Copy(sum, f); err != nil {
		return "", err
	}
	return hex.EncodeToString(sum.Sum(nil)[:8]), nil
}

// copyFile copies rather than links: whoever writes into the source later must
// not write into the copy.
func copyFile(source, target string) (err error) {
	in, err := os.Open(source)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(target, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o755)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			os.Remove(target)
		}
	}()
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Sync(), out.Close())
}

// CheckShim returns an error if the shim that this executable would use cannot run inside containers.
func CheckShim() error {
	path, err := findShim("")
	if err != nil {
		return err
	}
	if ok, err := static(path); ok || err != nil {
		return err
	}
	return errors.New("the shim binary is not statically linked")
}

// static reports whether a binary needs no loader, so that it runs in any
// image.
func static(path string) (bool, error) {
	binary, err := elf.Open(path)
	if err != nil {
		return false, fmt.Errorf("read shim binary: %w", err)
	}
	defer binary.Close()
	for _, segment := range binary.Progs {
		if segment.Type == elf.PT_INTERP {
			return false, nil
		}
	}
	return true, nil
}

// dropBuilds removes the kept builds that no container was made with.
func (r *Runtime) dropBuilds(used map[string]bool) error {
	dir := filepath.Join(r.config.Dir, "bin")
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("list saved builds: %w", err)
	}
	var errs []error
	for _, e := range entries {
		build := filepath.Join(dir, e.Name())
		if build == filepath.Dir(r.shim) || used[build] {
			continue
		}
		if err := os.RemoveAll(build); err != nil && !errors.Is(err, syscall.ENOENT) {
			errs = append(errs, fmt.Errorf("remove old build: %w", err))
		}
	}
	return errors.Join(errs...)
}
