package compose

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/gitsync/compose/files"
	"github.com/gitswarm/gitswarm/swarm"
)

// scanned scans the directories of the first service as a manager does.
func scanned(loaded *Loaded, tree Tree) (all []swarm.File, err error) {
	service := loaded.Stack.Services[0]
	for _, dir := range service.Task.Files {
		if dir.Kind != swarm.FileDirectory {
			continue
		}
		scan := NewDirectoryScan(dir)
		scan.walk(tree, files.Confine(tree), "")
		decrypted, err := loaded.ApplyScan(service, dir, scan)
		if err != nil {
			return nil, err
		}
		all = append(all, decrypted...)
	}
	return all, nil
}

func TestEncryptedFileInADirectoryNeedsAKeyUnlessAMountHidesIt(t *testing.T) {
	for volumes, want := range map[string]string{
		"'./conf:/conf'":                         "shop/compose.yaml:1: services.web.volumes: shop/conf/my.ini is encrypted by sops, but not for the cluster",
		"'./conf:/conf', './plain:/conf/my.ini'": "",
	} {
		tree := treeOf("services: {web: {image: web, volumes: [" + volumes + "]}}\n")
		tree.add("shop/conf/my.ini", sopsFixture(t, "encrypted/my.ini"))
		tree.add("shop/plain", []byte("a"))
		loaded, err := Load(t.Context(), Limits{}, withKey(t, tree, "stranger.txt"), Project{Dir: "shop"})
		if err != nil {
			t.Fatal(err)
		}
		decrypted, err := scanned(&loaded, tree)
		if len(decrypted) > 0 || (err == nil) != (want == "") || err != nil && !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: got %v, %v; want %q", volumes, decrypted, err, want)
		}
	}
}

func TestValidateLooksIntoMountedDirectories(t *testing.T) {
	root := t.TempDir()
	for name, text := range map[string]string{
		"shop/compose.yaml": "services: {web: {image: web, volumes: ['./public:/srv/public:ro', 'storage:/srv/storage']}}\nvolumes: {storage: {}}\n",
		"shop/public/video": pointerText, "shop/public/vault": "$ANSIBLE_VAULT;1.1", "shop/public/my.ini": string(sopsFixture(t, "encrypted/my.ini")),
	} {
		if err := os.MkdirAll(filepath.Dir(filepath.Join(root, name)), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(root, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for name, target := range map[string]string{"uploads": "../storage/app", "zone": "/etc/localtime", "own": "video", "lost": "../compose.yaml"} {
		if err := os.Symlink(target, filepath.Join(root, "shop/public", name)); err != nil {
			t.Fatal(err)
		}
	}
	report, err := Validate(t.Context(), Limits{}, FromDir(root), "")
	if err != nil {
		t.Fatal(err)
	}
	wanted := []string{"video is in Git LFS", "vault is encrypted by ansible-vault", "my.ini is encrypted; the cluster", "lost is a symlink that leaves the mounted directory, so it points to /srv/compose.yaml"}
	for _, want := range wanted {
		if !strings.Contains(report.String(), "warned   shop/compose.yaml:1: services.web.volumes: shop/public/"+want) {
			t.Errorf("no %q in\n%s", want, report)
		}
	}
	if n := strings.Count(report.String(), "shop/public/"); n != len(wanted) {
		t.Errorf("%d files are named in\n%s", n, report)
	}
}

func TestValidateNamesAMountedSubmoduleThatIsNotCheckedOut(t *testing.T) {
	tree := treeOf("services: {web: {image: web, volumes: ['./site:/site:ro']}}\n")
	tree.add("shop/site/index.html", []byte("a"))
	tree.add("shop/site/theme!", nil)
	report, err := Validate(t.Context(), Limits{}, tree, "")
	if err != nil || !strings.Contains(report.String(), "the submodule shop/site/theme is not checked out") {
		t.Errorf("got %s, %v", report, err)
	}
}
