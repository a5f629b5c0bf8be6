package machine

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// packageFiles is the output of `make packages` for two architectures.
var packageFiles = []string{
	"dist/gitswarm-1.2.3-1.aarch64.rpm", "dist/gitswarm-1.2.3-1.x86_64.rpm", "dist/gitswarm_1.2.3_amd64.deb", "dist/gitswarm_1.2.3_arm64.deb",
	"dist/gitswarm_1.2.3_linux_amd64.cdx.json", "dist/gitswarm_1.2.3_linux_amd64.oci.tar", "dist/gitswarm_1.2.3_linux_amd64.tar.gz",
}

func TestSelectPackageMatchesFormatAndArch(t *testing.T) {
	for _, c := range []struct{ machine, packages, want string }{
		{"x86_64", "deb", "gitswarm_1.2.3_amd64.deb"},
		{"aarch64", "deb", "gitswarm_1.2.3_arm64.deb"},
		{"x86_64", "rpm", "gitswarm-1.2.3-1.x86_64.rpm"},
		{"x86_64", "", "gitswarm_1.2.3_linux_amd64.tar.gz"},
		{"aarch64", "", "no package for architecture aarch64"},
		{"riscv64", "deb", "GOARCH=riscv64 make packages"},
	} {
		name, err := facts{"machine": c.machine, "packages": c.packages}.selectPackage(packageFiles)
		if got := name + " " + errorText(err); !strings.Contains(got, c.want) {
			t.Errorf("arch %s, format %q: got %s, want %s", c.machine, c.packages, got, c.want)
		}
	}
}

func TestSelectPackageTakesTheNewestVersion(t *testing.T) {
	var names []string
	for _, version := range []string{"0.0.0+4000.gf00", "0.4.0", "1.9.0", "1.10.0~rc.1", "1.10.0.rc.2", "1.10.0", "1.10.0+9.gf00", "1.10.0+10.ga00"} {
		for kind, want := range map[string]string{"deb": "gitswarm_" + version + "_amd64.deb", "rpm": "gitswarm-" + version + "-1.x86_64.rpm"} {
			names = append(names, want)
			if got, err := (facts{"machine": "x86_64", "packages": kind}).selectPackage(names); got != want {
				t.Errorf("got %s, %v; want %s", got, err, want)
			}
		}
	}
}

func TestCheckRequirementsNamesWhatIsMissing(t *testing.T) {
	supported := facts{"system": "Linux", "root": "sudo", "systemd": "yes"}
	if err := supported.checkRequirements("ana@w1"); err != nil {
		t.Errorf("supported host: unexpected error: %v", err)
	}
	for name, want := range map[string]string{"system": "needs Linux", "root": "ana@w1 is not root", "systemd": "no systemd"} {
		unsupported := parseFacts("system=Linux\r\nroot=yes\nsystemd=yes\n")
		delete(unsupported, name)
		if err := unsupported.checkRequirements("ana@w1"); !strings.Contains(errorText(err), want) {
			t.Errorf("without %s: got %v, want %q", name, err, want)
		}
	}
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

func TestListPackagesReadsDirectory(t *testing.T) {
	dir := t.TempDir()
	if _, err := listPackages(dir); !strings.Contains(errorText(err), "make packages") {
		t.Errorf("empty directory: got %v, want a hint to run make packages", err)
	}
	for _, name := range []string{"SHA256SUMS", "gitswarm-1.2.3-1.x86_64.rpm", "gitswarm_1.2.3_amd64.deb"} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if names, err := listPackages(dir); err != nil || len(names) != 2 {
		t.Errorf("listPackages = %q, %v; want 2 packages", names, err)
	}
}
