package e2e

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/swarm"
)

// TestRealFilesRunUnchanged deploys each Compose file under testdata/files, or under
// $GITSWARM_CORPUS, and waits until it is healthy. The file is never modified; anything else it
// needs is supplied by following gitswarm's messages, as a user would. A registry mirror serves
// stand-in images under the original names. Files that cannot run without an edit are skipped with
// the reason. Use -run TestRealFilesRunUnchanged/PATH to run one file.
func TestRealFilesRunUnchanged(t *testing.T) {
	root := os.Getenv("GITSWARM_CORPUS")
	if root == "" {
		root = filepath.Join("testdata", "files")
	}
	files, err := composeFiles(root)
	must(t, err)
	onHosts.take(t)
	o := newOperator(t)
	for _, file := range files {
		if !o.manager.On() {
			t.Fatal("the daemon has exited")
		}
		t.Run(file, func(t *testing.T) {
			began := time.Now()
			f := &realFile{operator: o, t: t, root: root, file: file, name: stackName(file)}
			f.prepare()
			f.run()
			t.Logf("healthy after %s", time.Since(began).Round(100*time.Millisecond))
		})
	}
}

// composeFiles returns the Compose files under root, as relative paths.
func composeFiles(root string) (files []string, err error) {
	err = filepath.WalkDir(root, func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || !slices.Contains([]string{".yml", ".yaml"}, filepath.Ext(name)) {
			return err
		}
		data, err := os.ReadFile(name)
		if err == nil && compose.Recognise(data) {
			relative, _ := filepath.Rel(root, name) // name is under root
			files = append(files, relative)
		}
		return err
	})
	return files, err
}

var notInNames = regexp.MustCompile(`[^a-z0-9]+`)

// stackName derives a stack name from the directory name and any non-default file name.
func stackName(file string) string {
	name := path.Base(path.Dir(file))
	if stem := strings.TrimSuffix(path.Base(file), path.Ext(file)); !slices.Contains([]string{"compose", "docker-compose", "docker-stack"}, stem) {
		name += "-" + stem
	}
	return strings.Trim(notInNames.ReplaceAllString(strings.ToLower(name), "-"), "-")
}

// An operator runs a cluster of one manager and one worker, and follows gitswarm's suggestions.
type operator struct {
	*lab.Cluster
	manager *lab.Host
	repo    *lab.Repo
	source  string

	mirrors map[string]bool // registries with a configured mirror
}

func newOperator(t *testing.T) *operator {
	t.Helper()
	c, err := shared.NewCluster(2)
	must(t, err)
	o := &operator{Cluster: c, manager: c.Hosts[0], mirrors: map[string]bool{}}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("end of the manager log:\n%s", o.manager.Log(10000))
		}
		must(t, c.Close())
	})
	var url string
	o.repo, url, err = c.NewRepo("repo")
	must(t, err)
	must(t, o.repo.Write(map[string]string{"gitswarm.yaml": stacksConfig("")}))
	_, err = o.repo.Push("begin")
	must(t, err)
	for _, h := range c.Hosts {
		must(t, h.IsolateFilesystem())
		must(t, h.StartDaemon(t.Context()))
	}
	must(t, c.Form(1, lab.Typed(t.Context())))
	o.source = sourceID.FindString(o.do(t, "source", "add", "--repo", url, "--branch", "main", "--yes"))
	return o
}

var sourceID = regexp.MustCompile(`src-[0-9a-f]+`)

// stacksConfig returns a gitswarm.yaml with the given entries under stacks:.
func stacksConfig(entries string) string {
	return "environments: {all: {stacks: [" + entries + "]}}\n"
}

// do runs a gitswarm command and fails the test unless it succeeds.
func (o *operator) do(t *testing.T, args ...string) string {
	t.Helper()
	output, exit := o.manager.RunWith(context.WithoutCancel(t.Context()), strings.NewReader("example"), args...)
	if exit != 0 {
		t.Fatalf("gitswarm %s: exit %d\n%s", strings.Join(args, " "), exit, output)
	}
	return output
}

// A realFile is the test state of one Compose file.
type realFile struct {
	*operator
	t          *testing.T
	root, file string
	name       string
	overrides  map[string]string // images for build-only services
	stack      swarm.Stack
	done       map[string]bool // suggested commands that have been run
}

func (f *realFile) dir() string { return path.Dir(f.file) }

// prepare copies the Compose file into the repository, adds the files and variables that it needs,
// and pushes its images.
func (f *realFile) prepare() {
	t := f.t
	must(t, os.CopyFS(filepath.Join(f.repo.Work, f.dir()), os.DirFS(filepath.Join(f.root, f.dir()))))
	t.Cleanup(func() {
		entries, err := os.ReadDir(f.repo.Work)
		must(t, err)
		for _, entry := range entries {
			if entry.Name() != ".git" {
				must(t, os.RemoveAll(filepath.Join(f.repo.Work, entry.Name())))
			}
		}
	})
	f.scaleDown()
	f.overrides = map[string]string{}
	for range 100 {
		loaded, err := compose.Load(t.Context(), compose.Limits{Executable: f.Bin}, compose.FromDir(f.repo.Work), compose.Project{Name: f.name, Dir: f.dir(), Files: f.files(f.dir())})
		refused, ok := errors.AsType[*compose.Error](err)
		if !ok {
			must(t, err)
			if !f.addScripts(loaded) {
				f.stack = loaded.Stack
				f.pushImages()
				return
			}
			continue
		}
		if !f.fixFindings(refused.Findings) {
			t.Skipf("cannot run without an edit:\n%v", refused)
		}
	}
	t.Fatal("still rejected after 100 rounds of fixes")
}

const override = "built.override.yaml"

// files returns the paths of the stack's Compose files in dir.
func (f *realFile) files(dir string) []string {
	paths := []string{path.Join(dir, path.Base(f.file))}
	if len(f.overrides) > 0 {
		paths = append(paths, path.Join(dir, override))
	}
	return paths
}

// run deploys the stack and applies gitswarm's suggestions until it is healthy. The stack is
// removed when the test ends.
func (f *realFile) run() {
	t := f.t
	must(t, f.repo.Write(map[string]string{"gitswarm.yaml": stacksConfig(fmt.Sprintf("{path: %q, name: %s, files: [%s]}", f.dir(), f.name, strings.Join(f.files(""), ", ")))}))
	commit, err := f.repo.Push(f.name)
	must(t, err)
	t.Cleanup(func() { f.remove() })

	f.done = map[string]bool{}
	validatedBy := time.Now()
	for deadline := validatedBy.Add(fileTimeout); ; {
		output, exit := f.manager.Run(t.Context(), "status", f.name, "--wait", "--revision", commit, "--timeout", "5s")
		if exit == 0 {
			break
		}
		status, _ := f.manager.Run(t.Context(), "status", f.name)
		if f.applySuggestions(output + status) {
			validatedBy = time.Now().Add(revalidationTimeout)
		} else if exit != 3 && time.Now().After(validatedBy) || time.Now().After(deadline) {
			tasks, _ := f.manager.Run(t.Context(), "ps", f.name, "-a")
			logs, _ := f.manager.Run(t.Context(), "logs", f.name)
			t.Fatalf("exit %d\n%s\n%s\n%s\n%s", exit, output, status, tasks, logs[:min(len(logs), 3000)])
		}
	}
	f.checkPorts()
	if want, got := read(t, filepath.Join(f.root, f.file)), read(t, filepath.Join(f.repo.Work, f.file)); want != got {
		t.Error("the Compose file was changed")
	}
}

const (
	fileTimeout         = 2 * time.Minute
	revalidationTimeout = 15 * time.Second // for a restarted daemon to validate the files again
)

func read(t *testing.T, name string) string {
	t.Helper()
	data, err := os.ReadFile(name)
	must(t, err)
	return string(data)
}

// checkPorts checks that every published TCP port responds.
func (f *realFile) checkPorts() {
	for _, service := range f.stack.Services {
		for _, port := range slices.Concat(service.Ports, service.Task.HostPorts) {
			if port.Published == 0 || port.Protocol == swarm.UDP || service.Mode.Job() {
				continue
			}
			address := fmt.Sprintf("http://127.0.0.1:%d/", port.Published)
			if _, err := f.manager.Exec(f.t.Context(), "busybox", "timeout", "5", "busybox", "wget", "-qO-", address); err != nil {
				f.t.Errorf("port %d of %s: %v", port.Published, service.Name, err)
			}
		}
	}
}

// remove deletes the stack from the repository and waits until the cluster has removed it.
func (f *realFile) remove() {
	must(f.t, f.repo.Write(map[string]string{"gitswarm.yaml": stacksConfig("")}))
	_, err := f.repo.Push("remove " + f.name)
	must(f.t, err)
	f.do(f.t, "source", "sync", f.source)
	listed := regexp.MustCompile(`\b` + regexp.QuoteMeta(f.name) + `\b`) // "swarm" must not match "gitswarm"
	must(f.t, lab.Poll(context.Background(), time.Minute, "the stack is gone", func() bool {
		output, _ := f.manager.Run(context.Background(), "status", "-a")
		for _, plan := range planID.FindAllStringSubmatch(output, -1) {
			_, _ = f.manager.Run(context.Background(), "approve", plan[1]) // retried on the next poll
		}
		return !listed.MatchString(output)
	}))
}

// pushImages pushes a stand-in for each image, and configures the lab registry as a mirror of the
// image's registry.
func (f *realFile) pushImages() {
	images := map[string]lab.StandIn{}
	for _, service := range f.stack.Services {
		images[service.Task.Image] = standInFor(f.stack, service, images[service.Task.Image])
	}
	for _, image := range slices.Sorted(maps.Keys(images)) {
		registry, repository := swarm.RegistryOf(image), image
		if first, rest, _ := strings.Cut(image, "/"); swarm.RegistryHost(first) == registry {
			repository = rest
		} else if registry == swarm.DockerHub && !strings.Contains(image, "/") {
			repository = "library/" + image
		}
		if !f.mirrors[registry] {
			f.do(f.t, "registry", "set", registry, "--mirror", f.Registry+"/"+mirrorPath(registry))
			f.mirrors[registry] = true
		}
		must(f.t, f.PushStandIn(f.t.Context(), mirrorPath(registry)+"/"+repository, images[image]))
	}
}

func mirrorPath(registry string) string { return strings.ReplaceAll(registry, ":", "-") }
