package worktree

import (
	"archive/tar"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestAnArchiveHasWhatGitWouldCommit(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("GIT_CONFIG_GLOBAL", filepath.Join(dir, "config"))
	cmd := exec.Command("sh", "-ec", `git config --global core.excludesFile "$PWD/ignore"; echo '*.override.yaml' >ignore
		git init -q main; git -C main -c user.name=A -c user.email=a@example.org commit -qm first --allow-empty
		echo local >main/.git/info/exclude; git -C main worktree add -q ../linked; cd linked
		mkdir -p shop/conf shop/only shop/empty; echo '*.env' >.gitignore; cd shop
		touch compose.yaml compose.override.yaml local kept.env conf/a conf/b.env only/c.env
		git add -f kept.env; git ls-files --cached --others --exclude-standard`)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	shop := filepath.Join(dir, "linked", "shop")
	archive, err := Pack(shop, shop, Uncommitted, nil)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	reader := tar.NewReader(archive)
	for header, err := reader.Next(); err == nil; header, err = reader.Next() {
		got = append(got, header.Name)
	}
	if want := slices.Sorted(slices.Values(append(strings.Fields(string(out)), ".", "conf"))); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if want := []string{"compose.override.yaml", "conf/b.env", "local"}; !slices.Equal(archive.Omitted, want) {
		t.Errorf("omitted %q, want %q", archive.Omitted, want)
	}
}

func TestLocalFilesLackAnIgnoredOverrideFile(t *testing.T) {
	cmd := exec.Command("sh", "-ec", `git init -q; printf '.env\ncompose.override.yaml\n' >.gitignore
		touch .env compose.yaml compose.override.yaml`)
	cmd.Dir = t.TempDir()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	archive, err := Pack(cmd.Dir, cmd.Dir, LocalData, nil)
	if err != nil {
		t.Fatal(err)
	}
	if want := []string{"compose.override.yaml"}; !slices.Equal(archive.Omitted, want) {
		t.Errorf("omitted %q, want %q", archive.Omitted, want)
	}
}
