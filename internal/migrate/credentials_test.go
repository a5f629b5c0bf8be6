package migrate

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"

	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/migrate/translate"
	"github.com/gitswarm/gitswarm/internal/util/envfile"
)

// staged returns the files that `git add -A` stages.
func staged(t *testing.T, written fileTree) fileTree {
	t.Helper()
	git := exec.Command("sh", "-c", "git init -q && git -c core.excludesFile= add -A && git ls-files -z")
	git.Dir = written.writeTemp(t)
	names, err := git.Output()
	if err != nil {
		t.Fatal(err)
	}
	files := fileTree{}
	for name := range strings.SplitSeq(strings.TrimSuffix(string(names), "\x00"), "\x00") {
		files[name] = written[name]
		if strings.Contains(files[name], "hunter") {
			t.Errorf("git stages a password in %s:\n%s", name, files[name])
		}
	}
	return files
}

// containers returns the environment and command of each service.
func containers(t *testing.T, files fileTree, stored map[string]string) map[string][2]any {
	t.Helper()
	project := compose.Project{Name: "blog", Stored: map[string]compose.StoredVariable{}}
	for name, value := range stored {
		project.Stored[name] = compose.StoredVariable{Value: value}
	}
	loaded, err := compose.Load(t.Context(), compose.Limits{}, compose.FromDir(files.writeTemp(t)), project)
	if err != nil {
		t.Fatalf("%v\n%q", err, files)
	}
	all := map[string][2]any{}
	for _, service := range loaded.Stack.Services {
		all[service.Name] = [2]any{service.Task.Env, service.Task.Command}
	}
	return all
}

func TestPasswordsReachContainersButNotGit(t *testing.T) {
	const db = "  db:\n    image: db\n"
	for name, project := range map[string]fileTree{
		"mapping and list": {"compose.yaml": web + "    environment: {PASSWORD: hunter1, PIN: 0x10, TOKEN: ~}\n" +
			db + "    environment:\n      - PASSWORD=hunter2 'a' $$b\n      - TOKEN\n      # - TOKEN=hunter3\n"},
		"escapes and lines": {"compose.yaml": web + "    environment:\n      TOKEN: \"hunter\\\"\\\\$$x\\r\\\\\"\n" +
			"      KEY: |\n        hunter\n        two\n      <<: {SALT: hunter3}\n"},
		"anchors": {"compose.yaml": "x-pw: &pw hunter1\nx-env: &env {api_token: hunter2}\n" +
			web + "    environment: {<<: [*env], PASSWORD: *pw}\n" + db + "    environment: *env\n"},
		"references": {".env": "HOST=db\nPW=hunter1", "compose.yaml": web + "    environment:\n" +
			"      A: pg://u:${PW}@db\n      B: pg://u:hunter2@${HOST}\n      TOKEN: ${TOKEN:-hunter3}\n"},
		"network share": {"compose.yaml": web + "    volumes: ['nas:/nas'] # was pg://u:hunter1@db\nvolumes:\n" +
			"  nas: {driver_opts: {type: cifs, device: //nas/a, o: 'addr=nas,username=u,password=hunter2,ro'}}\n"},
		"command": {"compose.yaml": web + "    command: serve --db 'pg://u:hunter@db'\n"},
		"env files": {
			"compose.yaml": web + "    env_file: web.conf\n" + db + "    env_file: [{path: db/.env}]\n",
			"web.conf":     "export PW='hunter$1\nx' # note\r\nA=1\nURL=pg://u:${PW}@db\n#TOKEN=hunter0\n",
			"db/.env":      "U=u\nPW=\"hunter\\\"2\"\nURL=pg://${U}:hunter3@db # note\n",
		},
		"all of .env": {".env": "A=1\nPW=hunter1\n", "compose.yaml": web + "    env_file: .env\n"},
		"all of .env, and another password": {
			".env":         "A=1\nPW=hunter1\n",
			"compose.yaml": web + "    env_file: .env\n" + db + "    environment: {PW: hunter2}\n",
		},
		"include and extends": {
			"compose.yaml":  web + "    extends: {file: base.yaml, service: base}\ninclude: [db/stack.yaml]\n",
			"base.yaml":     "services: {base: {environment: [TOKEN=hunter1]}}\n",
			"db/stack.yaml": "services:\n" + db + "    environment: {PW: '${PW}', TOKEN: hunter2}\n",
			"db/.env":       "PW=hunter3\n",
		},
	} {
		t.Run(name, func(t *testing.T) {
			written, report := importProject(t, project.writeTemp(t), "compose.yaml", nil)
			if strings.Contains(report, "hunter") || !strings.Contains(report, "gitswarm var import blog blog/.env\n") {
				t.Errorf("want a step that stores the variables, and no password:\n%s", report)
			}
			stored, err := envfile.Parse(".env", []byte(written[".env"]))
			if err != nil {
				t.Fatal(err)
			}
			want := containers(t, project, nil)
			if got := containers(t, written, nil); !reflect.DeepEqual(got, want) {
				t.Errorf("from the directory: got %q, want %q", got, want)
			}
			if got := containers(t, staged(t, written), stored); !reflect.DeepEqual(got, want) {
				t.Errorf("from git and stored variables: got %q, want %q", got, want)
			}
		})
	}
}

func TestProjectWithoutPasswordsIsUnchanged(t *testing.T) {
	project := fileTree{".env": "TAG=2\n", "compose.yaml": web + "\n    env_file: .env  # all\n" +
		"    environment: [PASSWORD_FILE=/run/pw, 'TOKEN=${TOKEN:?set it}', 'URL=pg://u:${A:-${B}}@db']\n"}
	if written, _ := importProject(t, project.writeTemp(t), "compose.yaml", nil); !reflect.DeepEqual(written, project) {
		t.Errorf("got %q, want %q", written, project)
	}
}

func TestFilesThatCannotReferToVariablesAreIgnored(t *testing.T) {
	written, report := importProject(t, fileTree{
		"compose.yaml": web + "    env_file: [{path: raw, format: raw}, conf/app]\n" +
			"    volumes: [./conf:/conf:ro, ./.env:/app/.env:ro]\n",
		".env": "PW=hunter3\n", "conf/app": "PW=hunter4\n",
		"raw": "PW=hunter1\n", "conf/[a] b": "db pg://u:hunter2@db\n", "conf/site": "listen 80\n",
	}.writeTemp(t), "compose.yaml", nil)
	if files := staged(t, written); files["conf/site"] == "" || strings.Count(report, "secret encrypt") != 4 {
		t.Errorf("git stages %q, want conf/site and four steps that encrypt; report:\n%s", files, report)
	}
}

func TestUnparsableComposeFileIsNotCopied(t *testing.T) {
	for _, rest := range []string{"    environment: {PW: hunter\n", "---\n" + web + "    environment: {PW: hunter}\n"} {
		written, report := importProject(t, fileTree{"compose.yaml": web + rest}.writeTemp(t), "compose.yaml", nil)
		if !strings.Contains(staged(t, written)["compose.yaml"], "nginx:running") {
			t.Errorf("got files %q, want a reconstructed compose.yaml; report:\n%s", written, report)
		}
	}
}

func TestSwarmImportWritesPasswordsOnlyToAnIgnoredFile(t *testing.T) {
	share := mount.Mount{Type: mount.TypeVolume, Source: "nas", Target: "/nas", VolumeOptions: &mount.VolumeOptions{
		DriverConfig: &mount.Driver{Options: map[string]string{"o": "username=u,password=hunter"}},
	}}
	var from translate.Swarm
	for _, name := range []string{"blog_a", "blog_b", "wiki_a"} {
		var service swarm.Service
		service.Spec.Name, service.Spec.Labels = name, map[string]string{"com.docker.stack.namespace": name[:4]}
		service.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{
			Image: "db", Env: []string{"PW=hunter$" + name, "TOKEN=hunter"}, Mounts: []mount.Mount{share},
		}
		from.Services = append(from.Services, service)
	}
	repository, err := translate.FromSwarm(from)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := finish(t.Context(), &cli.App{Stdout: io.Discard}, repository, dir, false); err != nil {
		t.Fatal(err)
	}
	written := fileTree{}
	for _, name := range []string{"README.md", "blog/.env", "blog/.gitignore", "blog/compose.yaml"} {
		data, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		written[name] = string(data)
	}
	if readme := staged(t, written)["README.md"]; strings.Contains(readme, "not set") {
		t.Errorf("validation misses the variables:\n%s", readme)
	}
	const want = "B_PW=\"hunter$$blog_b\"\nPW=\"hunter$$blog_a\"\nTOKEN=\"hunter\"\n"
	if got := written["blog/.env"]; got != want {
		t.Errorf("got .env\n%s\nwant\n%s", got, want)
	}
}

func TestOverwriteKeepsEncryptedFiles(t *testing.T) {
	const encrypted = "-----BEGIN AGE ENCRYPTED FILE-----\nYWdl\n-----END AGE ENCRYPTED FILE-----\n"
	dir := fileTree{"key": encrypted}.writeTemp(t)
	if err := write(dir, []translate.File{{Path: "key", Data: []byte("hunter")}}, true); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(filepath.Join(dir, "key")); string(got) != encrypted {
		t.Errorf("got %q (%v), want the encrypted file", got, err)
	}
}
