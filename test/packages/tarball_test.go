//go:build packages

package packages

import (
	"debug/buildinfo"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// TestTarballInstall follows the manual's installation steps for systems without a package.
func TestTarballInstall(t *testing.T) {
	m := newMachine(t)
	m.run("apt-get install -y --no-install-recommends crun nftables iproute2")
	m.run("tar -C /usr/local -xzf " + m.upload(built.current, ".tar.gz") + " && systemctl daemon-reload && systemctl enable --now gitswarm")
	m.deployHello("hello-tarball")
	m.uninstall("rm ")
}

func TestSBOMListsEveryModule(t *testing.T) {
	only := func(suffix string) string {
		found, _ := filepath.Glob(filepath.Join(built.current, "*"+suffix))
		if len(found) != 1 {
			t.Fatalf("want one file ending in %s, got %v", suffix, found)
		}
		return found[0]
	}
	unpacked := t.TempDir()
	_, err := command(t.Context(), root, "tar", "-C", unpacked, "-xzf", only(".tar.gz"))
	must(t, err)
	info, err := buildinfo.ReadFile(filepath.Join(unpacked, "bin", "gitswarm"))
	must(t, err)
	builder, err := buildinfo.ReadFile(filepath.Join(unpacked, "bin", "gitswarm-builder"))
	must(t, err)
	text, err := os.ReadFile(only(".cdx.json"))
	must(t, err)
	type component struct{ Name, Version string }
	var sbom struct{ Components []component }
	must(t, json.Unmarshal(text, &sbom))
	if len(info.Deps) == 0 {
		t.Fatal("the binary's build info lists no modules")
	}
	for _, module := range slices.Concat(info.Deps, builder.Deps) {
		if module.Path != info.Main.Path && !slices.Contains(sbom.Components, component{module.Path, module.Version}) {
			t.Errorf("the SBOM does not list %s %s", module.Path, module.Version)
		}
	}
}
