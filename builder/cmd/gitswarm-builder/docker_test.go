//go:build builds

package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/opencontainers/go-digest"
	"golang.org/x/tools/txtar"
)

// TestImagesMatchDockerBuild builds each archive in testdata with Docker, and with the builder under
// both runtimes. An archive's comment is a Request, and its file "setup" runs first.
func TestImagesMatchDockerBuild(t *testing.T) {
	n := newNode(t)
	buildx := startDocker(t)
	n.load(n.images[baseName], "base")
	cases, _ := filepath.Glob("testdata/*.txtar")
	equal(t, "at least 20 cases", len(cases) >= 20, true)
	for _, file := range cases {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txtar"), func(t *testing.T) {
			n := newNode(t)
			n.unpack(file)
			run(t, buildx, n.dockerArgs()...)
			want := describe(t, "theirs")
			for _, n.Runtime = range []string{"crun", "runc"} {
				n.StateDir = t.TempDir()
				n.load(n.build().Digest, "ours")
				got := describe(t, "ours")
				reportExtra(t, n.Runtime, got, want)
				reportExtra(t, "Docker", want, got)
			}
			t.Logf("%d facts; %s", len(want), want[0])
		})
	}
}

func reportExtra(t *testing.T, who string, facts, others []string) {
	for _, fact := range facts {
		if !slices.Contains(others, fact) {
			t.Errorf("only with %s: %s", who, fact)
		}
	}
}

// engineScript keeps dockerd's writes out of the machine's directories.
const engineScript = `set -e
mount -t proc proc /proc
mount -t tmpfs tmpfs /run
for dir in /etc /var/lib /opt; do
	mkdir -p /run/upper$dir /run/work$dir
	mount -t overlay overlay -o lowerdir=$dir,upperdir=/run/upper$dir,workdir=/run/work$dir $dir
done
echo '{"features": {"time-namespaces": false}}' >/run/docker.json # runc 1.1 has none
"$0" --config-file /run/docker.json --bridge none --iptables=false --ip6tables=false --userland-proxy=false \
	--storage-driver overlay2 --exec-opt native.cgroupdriver=cgroupfs "$@" &
wait`

func startDocker(t *testing.T) (buildx string) {
	tools, dir := os.Getenv("DOCKER_ENGINE"), t.TempDir()
	if tools == "" {
		t.Fatal("set DOCKER_ENGINE to the output of scripts/docker-engine, or run make test-builds")
	}
	t.Setenv("DOCKER_HOST", "unix://"+dir+"/sock")
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	t.Setenv("DOCKER_MIN_API_VERSION", "1.40") // for Debian's CLI
	cmd := exec.Command("bash", "-c", engineScript, tools+"/dockerd", "--log-level", "fatal",
		"--host", os.Getenv("DOCKER_HOST"), "--data-root", dir+"/data", "--cgroup-parent", newCgroup(t))
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID | syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL}
	log, err := os.Create(dir + "/log")
	must(t, err)
	defer log.Close()
	cmd.Stderr = log
	must(t, cmd.Start())
	t.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })
	for deadline := time.Now().Add(time.Minute); exec.Command("docker", "version").Run() != nil; time.Sleep(time.Second) {
		if time.Now().After(deadline) {
			t.Fatal("dockerd did not start: ", run(t, "cat", log.Name()))
		}
	}
	t.Log(run(t, tools+"/docker-buildx", "ls"))
	return tools + "/docker-buildx"
}

func (n *node) unpack(file string) {
	archive, err := txtar.ParseFile(file)
	must(n.t, err)
	for _, f := range archive.Files {
		n.write(f.Name, string(f.Data))
	}
	run(n.t, "sh", "-ec", `cd "$0"; [ ! -e setup ] || . ./setup`, n.Context)
	server := httptest.NewServer(http.FileServer(http.Dir(n.Context)))
	n.t.Cleanup(server.Close)
	n.Args = map[string]string{"PORT": fmt.Sprint(server.Listener.Addr().(*net.TCPAddr).Port)}
	must(n.t, json.Unmarshal([]byte(cmp.Or(string(archive.Comment), "{}")), &n.Request))
	for name, c := range n.Contexts {
		if c.Dir != "" {
			c.Dir = filepath.Join(n.Context, c.Dir)
			n.Contexts[name] = c
		}
	}
}

func (n *node) dockerArgs() []string {
	args := []string{
		"build", n.Context, "--tag=theirs", "--network=host", "--no-cache", "--target=" + n.Target,
		fmt.Sprint("--shm-size=", n.ShmSize),
	}
	// Docker would pull the frontend that this line names, so it gets a copy without it.
	if text, _ := os.ReadFile(n.Context + "/Dockerfile"); strings.HasPrefix(string(text), "# syntax=") {
		_, rest, _ := strings.Cut(string(text), "\n")
		file := n.t.TempDir() + "/Dockerfile"
		writeFile(n.t, file, rest)
		args = append(args, "--file="+file)
	}
	if n.Dockerfile != "" {
		args = append(args, "--file="+filepath.Join(n.Context, n.Dockerfile))
	}
	for flag, values := range map[string]map[string]string{"--build-arg": n.Args, "--label": n.Labels} {
		for name, value := range values {
			args = append(args, flag, name+"="+value)
		}
	}
	for name, c := range n.Contexts {
		args = append(args, "--build-context", name+"="+cmp.Or(c.Dir, "docker-image://"+c.Image))
	}
	for id, value := range n.Secrets {
		n.t.Setenv("SECRET_"+id, string(value))
		args = append(args, "--secret", "id="+id+",env=SECRET_"+id)
	}
	for _, host := range n.ExtraHosts {
		args = append(args, "--add-host", host)
	}
	return args
}

// load copies an image from the node to Docker.
func (n *node) load(id, name string) {
	dir := n.t.TempDir()
	config, layers := n.read(id)
	var names []string
	for i, layer := range layers {
		names = append(names, fmt.Sprint(i, ".tar"))
		writeFile(n.t, filepath.Join(dir, names[i]), string(layer))
	}
	manifest, _ := json.Marshal([]map[string]any{{"Config": "config", "Layers": names, "RepoTags": []string{name + ":latest"}}})
	writeFile(n.t, dir+"/config", string(config))
	writeFile(n.t, dir+"/manifest.json", string(manifest))
	run(n.t, "sh", "-c", `tar -cC "$0" . | docker load`, dir)
}

// describe lists what Docker sees of an image, except for timestamps: the output of its command, its
// configuration and history, and every file.
func describe(t *testing.T, image string) []string {
	id := strings.TrimSpace(run(t, "docker", "create", "--network=host", image))
	files := untar(t, []byte(run(t, "docker", "export", id)))
	output := run(t, "docker", "start", "--attach", id)
	equal(t, "the command has output", output != "", true)

	saved := untar(t, []byte(run(t, "docker", "save", image)))
	var manifests []struct{ Config string }
	must(t, json.Unmarshal([]byte(saved["manifest.json"].text), &manifests))
	var config struct {
		OS, Architecture, Variant, Author string
		Config                            map[string]any
		History                           []map[string]any
	}
	must(t, json.Unmarshal([]byte(saved[manifests[0].Config].text), &config))
	facts := []string{fmt.Sprintf("output %q", output)}
	for i, entry := range config.History {
		delete(entry, "created")
		if ports, ok := strings.CutPrefix(fmt.Sprint(entry["created_by"]), "EXPOSE ["); ok { // as BuildKit 0.33 prints it
			entry["created_by"] = "EXPOSE " + strings.TrimSuffix(ports, "]")
		}
		facts = append(facts, fmt.Sprint("history ", i, entry))
	}
	config.History = nil
	facts = append(facts, fmt.Sprintf("%#v", config))
	for name, f := range files {
		facts = append(facts, fmt.Sprintln(name, f.FileInfo().Mode(), f.Uid, f.Gid, f.Linkname, f.Devmajor, f.Devminor,
			f.PAXRecords, digest.FromString(f.text), shorten(f.text, 300)))
	}
	return facts
}
