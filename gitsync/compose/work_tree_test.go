package compose

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// loadWorkTree loads a Compose file as that of the project /home/ana/shop.
func loadWorkTree(t *testing.T, file string, tree *WorkTree, key ...string) (Loaded, error) {
	t.Helper()
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "conf"), 0o700); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"compose.yaml": file, "Dockerfile": "FROM scratch", "web.env": "A=b",
		"base.yaml": "services: {base: {image: base}}", "conf/my.ini": string(sopsFixture(t, "encrypted/my.ini")),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if tree != nil {
		tree.Root, tree.Top, tree.Home = "/home/ana/shop", "/home/ana/shop", "/home/ana"
	}
	probe := Probe{InProcess: true}
	from := FromDir(dir)
	for _, name := range key {
		from = struct {
			Tree
			Opener
		}{from, withKey(t, nil, name)}
	}
	return probe.Load(t.Context(), from, Project{Name: "shop", Variables: map[string]string{"PWD": "/home/ana/shop"}, WorkTree: tree})
}

func mountsOf(loaded Loaded) string {
	var list []string
	for _, mount := range loaded.Stack.Services[0].Task.Mounts {
		list = append(list, fmt.Sprint(mount.Kind, " ", mount.Source, " ", mount.WorkTree))
	}
	return strings.Join(list, ", ")
}

func TestWorkTreeMountsAreHostPaths(t *testing.T) {
	loaded, err := loadWorkTree(t, `services: {web: {image: web, build: "${PWD}", env_file: "${PWD}/web.env",
  volumes: [.:/a, "${PWD}/src:/b", ~/.cache:/c, ../lib:/d, /srv/x:/e]}}`, &WorkTree{})
	const want = "bind /home/ana/shop true, bind /home/ana/shop/src true, bind /home/ana/.cache true, bind /home/ana/lib true, bind /srv/x false"
	if err != nil || mountsOf(loaded) != want || loaded.Stack.Services[0].Build == nil {
		t.Errorf("got %v, %v; want a build and %s", loaded.Stack.Services, err, want)
	}
}

func TestCommitNeverMountsTheWorkTree(t *testing.T) {
	loaded, err := loadWorkTree(t, `services: {web: {image: web, volumes: [./data:/a, "${PWD}/src:/b"]}}`, nil)
	if want := "volume data false, bind /home/ana/shop/src false"; err != nil || mountsOf(loaded) != want {
		t.Errorf("got %v, %v; want %s", loaded.Stack.Services, err, want)
	}
}

func TestDirectoryStaysTheVolumeThatAnEarlierUpMadeOfIt(t *testing.T) {
	loaded, err := loadWorkTree(t, "services: {web: {image: web, volumes: [./data:/a, ./new:/b, ./src:/c]}}", &WorkTree{
		DataDirs: []string{"/home/ana/shop/data", "/home/ana/shop/new"}, Volumes: []string{"data", "src"},
	})
	if want := "volume data false, bind /home/ana/shop/new true, bind /home/ana/shop/src true"; err != nil || mountsOf(loaded) != want {
		t.Errorf("got %v, %v; want %s", loaded.Stack.Services, err, want)
	}
}

func TestDataDirectoryWithABackupIsAVolume(t *testing.T) {
	loaded, err := loadWorkTree(t, "services: {web: {image: web, volumes: [./data:/a, ./src:/b], x-gitswarm: {backup: {schedule: '@daily'}}}}", &WorkTree{
		DataDirs: []string{"/home/ana/shop/data"},
	})
	if err != nil {
		t.Fatal(err)
	}
	if got, want := mountsOf(loaded), "volume data false, bind /home/ana/shop/src true"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestNamedServicesRunWithTheirDependencies(t *testing.T) {
	const file = `services:
  cache: {image: a}
  db: {image: a}
  other: {image: a}
  tool: {image: a, profiles: [tools], links: [web]}
  web: {image: a, depends_on: [db]}`
	loaded, err := loadWorkTree(t, file, &WorkTree{Services: []string{"tool"}, Running: []string{"cache", "deleted"}})
	var names []string
	for _, service := range loaded.Stack.Services {
		names = append(names, service.Name)
	}
	if got := strings.Join(names, " "); err != nil || got != "cache db tool web" {
		t.Errorf("got %s, %v", got, err)
	}
	if _, err := loadWorkTree(t, file, &WorkTree{Services: []string{"wbe"}}); err == nil || !strings.HasPrefix(err.Error(), "compose.yaml:1: no service is named wbe") {
		t.Errorf("got %v for an unknown service", err)
	}
}

func TestComposeFilesOfAWorkTreeCanBeNamedWithPWD(t *testing.T) {
	const file = "include:\n  - ${PWD}/base.yaml\nservices: {web: {extends: {file: \"${PWD}/base.yaml\", service: base}}}"
	loaded, err := loadWorkTree(t, file, &WorkTree{})
	if services := loaded.Stack.Services; err != nil || len(services) != 2 || services[1].Task.Image != "base" {
		t.Errorf("got %v, %v", services, err)
	}
}

func TestEncryptedFileInAWorkTreeMountIsDecryptedIfThereIsAKey(t *testing.T) {
	for key, want := range map[string]string{"key.txt": "[/app/conf/my.ini]", "stranger.txt": "[]"} {
		tree := &WorkTree{Encrypted: []string{"/home/ana/shop/conf/my.ini"}}
		loaded, err := loadWorkTree(t, "services: {web: {image: web, volumes: [.:/app, .:/other, /other/conf]}}", tree, key)
		if err != nil {
			t.Fatal(err)
		}
		var targets []string
		for _, file := range loaded.Stack.Services[0].Task.Files {
			targets = append(targets, file.Target)
		}
		if fmt.Sprint(targets) != want {
			t.Errorf("with %s, %v are decrypted, want %s", key, targets, want)
		}
	}
}

func TestNamedServiceUsesTheImageThatASiblingBuilds(t *testing.T) {
	const file = `services:
  web: {build: ., image: app}
  worker: {image: "app:latest"}
  derived: {build: {dockerfile_inline: "ARG BASE\nFROM $$BASE", args: [BASE=app]}}`
	for name, want := range map[string]string{"worker": "[worker]", "derived": "[derived web]"} {
		loaded, err := loadWorkTree(t, file, &WorkTree{Services: []string{name}})
		var built []string
		for _, service := range loaded.Stack.Services {
			if service.Build != nil {
				built = append(built, service.Name)
			}
		}
		if err != nil || fmt.Sprint(built) != want {
			t.Errorf("up %s builds %v, %v; want %s", name, built, err, want)
		}
	}
}

func TestDockerfileOfAWorkTreeCanBeNamedWithPWD(t *testing.T) {
	loaded, err := loadWorkTree(t, "services: {web: {build: {context: conf, dockerfile: '${PWD}/Dockerfile'}}}", &WorkTree{})
	if err != nil || loaded.Stack.Services[0].Build.Dockerfile != "Dockerfile" {
		t.Errorf("got %v, %v", loaded.Stack.Services, err)
	}
}

// Ubuntu's sudo-rs ignores `sudo -E`.
func TestAdviceForUnsetVariablesNamesThemToSudo(t *testing.T) {
	for keys, want := range map[string]string{"image: '${A:?}'": "A", "image: '${A:?}', user: '${B:?}'": "A,B"} {
		_, err := loadWorkTree(t, "services: {web: {"+keys+"}}", &WorkTree{})
		if want = "sudo --preserve-env=" + want + " gitswarm up"; err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
