//go:build packages

package packages

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestPackagesForARM checks that the arm64 packages match the native ones and that their binary
// runs under QEMU.
func TestPackagesForARM(t *testing.T) {
	armDir, err := packagesOf(t.Context(), t.TempDir(), "HEAD", "arm64")
	must(t, err)
	mustRun := func(args ...string) string {
		t.Helper()
		text, err := command(t.Context(), root, args...)
		must(t, err)
		return text
	}
	deb, rpm := singleFile(t, armDir, "_arm64.deb"), singleFile(t, armDir, ".aarch64.rpm")
	expect(t, "deb architecture", mustRun("dpkg-deb", "--field", deb, "Architecture"), "arm64")

	unpacked, native := t.TempDir(), t.TempDir()
	mustRun("dpkg-deb", "--extract", deb, unpacked)
	mustRun("dpkg-deb", "--extract", singleFile(t, built.current, ".deb"), native)
	if got, want := mustRun("find", unpacked, "-printf", "%M %P\n"), mustRun("find", native, "-printf", "%M %P\n"); sorted(got) != sorted(want) {
		t.Errorf("the arm64 deb and the native deb contain different files:\n%s\n%s", got, want)
	}
	for _, program := range []string{"gitswarm", "gitswarm-client", "gitswarm-shim", "gitswarm-builder"} {
		text, err := os.ReadFile(filepath.Join(unpacked, "usr/bin", program))
		must(t, err)
		if header := text[:20]; header[18] != 183 { // EM_AARCH64 of elf(5)
			t.Errorf("%s has ELF machine type %d, want EM_AARCH64", program, header[18])
		}
	}
	expect(t, "image architecture", mustRun("tar", "-xOf", singleFile(t, armDir, ".oci.tar"), "--wildcards", "blobs/sha256/*"), `"architecture":"arm64"`)
	if info, err := os.Stat(rpm); err != nil || info.Size() < 10<<20 {
		t.Errorf("%s is missing or too small to contain the binaries: %v", rpm, err)
	}

	gitswarm := []string{"unshare", "--user", "--map-root-user", "--mount", "sh", "-c", qemuWrapper, "sh", filepath.Join(unpacked, "usr/bin/gitswarm")}
	commit := mustRun("git", "rev-parse", "--short=12", "HEAD")
	expect(t, "version", mustRun(append(gitswarm, "version")...), commit)
	expect(t, "help", mustRun(append(gitswarm, "help")...), "Everyday commands:")
	expect(t, "validate", mustRun(append(gitswarm, "validate", "examples")...), "hello/web/compose.yaml: honoured")
}

// qemuWrapper registers QEMU for arm64 binaries in a private user namespace and runs its arguments.
// Kernels before 6.7 have no per-namespace binfmt_misc; on those, the global registration from
// Debian's package applies.
const qemuWrapper = `mount -t binfmt_misc binfmt_misc /proc/sys/fs/binfmt_misc 2>/dev/null &&
	grep ^: /usr/lib/binfmt.d/qemu-aarch64.conf >/proc/sys/fs/binfmt_misc/register
exec "$@"`

func sorted(lines string) string {
	all := strings.Split(lines, "\n")
	slices.Sort(all)
	return strings.Join(all, "\n")
}
