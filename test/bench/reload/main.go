// Command reload measures the time from saving a source file to the first response that shows the
// change, under `gitswarm up` and under Docker Compose. Each runs the same unchanged projects on its own
// lab host. The run fails if a change replaces the container.
package main

import (
	"context"
	"embed"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/stats"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

var (
	rounds  = flag.Int("rounds", 40, "saved changes per project and side")
	compose = flag.String("compose", "docker-compose", "`path` of Docker Compose")
	binary  = flag.String("binary", "", "`path` of a gitswarm binary to use instead of building one")
	only    = flag.String("only", "", "run only the scenario of this `name`")
)

//go:embed all:testdata
var projects embed.FS

// A scenario is a project with its service web on port 8000. In shell lines, $C is the side's program.
type scenario struct {
	name, project string
	image         string // that Docker builds
	before, after string // shell lines that run before and after `up`
	edited        string // the file with draft in it
	watch         bool
}

// draft is the text that each change replaces.
const draft = "first draft"

var scenarios = []scenario{
	{
		name: "Django", project: "django", image: "mysite:dev", edited: "polls/views.py",
		after: "$C run --rm web python manage.py makemigrations && ls polls/migrations/0001_initial.py && $C exec -T web python manage.py migrate",
	},
	{
		name: "Laravel", project: "laravel", edited: "app/Http/Controllers/HomeController.php",
		before: "mkdir vendor && cp autoload.example.php vendor/autoload.php",
	},
	{name: "Node", project: "node", image: "node-web", edited: "src/server.js"},
	{name: "Node with develop.watch", project: "node", image: "node-web", edited: "src/server.js", watch: true,
		before: "mv compose.sync.yaml compose.override.yaml"},
}

// A side is a host with the commands that run a project there.
type side struct {
	host               *lab.Host
	registry           string
	program, up, watch string
	dir                string // of the current project
}

func main() {
	lab.WipeIfAsked()
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx)
	if stop(); err != nil {
		fmt.Fprintln(os.Stderr, "bench reload:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) (err error) {
	l, err := lab.NewWithBinary(ctx, io.Discard, *binary)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	c, err := l.NewCluster(2)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	ours := &side{host: c.Hosts[0], registry: c.Registry, program: "gitswarm", up: "up", watch: "up --watch", dir: "/"}
	theirs := &side{host: c.Hosts[1], registry: c.Registry, program: *compose, up: "up --wait", watch: "watch --no-up", dir: "/"}
	err = errors.Join(l.InstallBuilder(ctx), c.PushSoftware(ctx, "postgres"), c.PushInterpreters(ctx), ours.host.StartDaemon(ctx), theirs.startDocker(ctx))
	if err != nil {
		return err
	}
	fmt.Printf("%d rounds, %d cores, load %s; medians (min–max)\n\n", *rounds, runtime.NumCPU(), stats.Load())
	fmt.Println("| saved change is served | gitswarm | Docker Compose | ratio |\n|---|---|---|---|")
	for _, s := range scenarios {
		if *only != "" && s.name != *only {
			continue
		}
		if err := s.compare(ctx, [2]*side{ours, theirs}); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	return nil
}

func (s *side) startDocker(ctx context.Context) error {
	h := s.host
	_, err := h.Spawn("dockerd", nil, "dockerd", "--data-root", filepath.Join(h.Dir, "docker"), "--insecure-registry", s.registry,
		"--cgroup-parent", strings.TrimPrefix(h.GroupsOf(""), "/sys/fs/cgroup")) // which the lab removes
	if err != nil {
		return err
	}
	return lab.Poll(ctx, time.Minute, "dockerd responds", func() bool { return s.shell(ctx, "docker version") == nil })
}

func (sc scenario) compare(ctx context.Context, sides [2]*side) error {
	for _, s := range sides {
		if err := s.start(ctx, sc); err != nil {
			return err
		}
	}
	var samples [2]stats.Samples
	for turn := range 2 * (*rounds + 1) { // the first round only warms up
		i := (turn + turn/2) % 2 // each side goes first in every other round
		// Reloaders poll, so a save must not always come at the same point of their cycle.
		if err := sleep.For(ctx, time.Second+rand.N(time.Second)); err != nil {
			return err
		}
		took, err := sides[i].save(ctx, sc, fmt.Sprintf("draft %d.", turn))
		if err != nil {
			return err
		}
		if turn >= 2 {
			samples[i].Add(took)
		}
	}
	for _, s := range sides {
		if err := s.shell(ctx, "$C exec -T web test -e /dev/shm/same"); err != nil {
			return fmt.Errorf("the container was replaced: %w", err)
		}
		if err := s.shell(ctx, "test ! -e ../watch.pid || kill $(cat ../watch.pid); $C down -v"); err != nil {
			return err
		}
	}
	fmt.Println(stats.Row(sc.name, samples[0].Text("ms"), samples[1].Text("ms"), stats.Ratio(samples[0], samples[1])))
	return nil
}

// start runs a fresh copy of a project, until it responds.
func (s *side) start(ctx context.Context, sc scenario) error {
	parent, err := os.MkdirTemp(s.host.Dir, "home-")
	if err != nil {
		return err
	}
	s.dir = filepath.Join(parent, sc.project)
	files, err := fs.Sub(projects, "testdata/"+sc.project)
	if err == nil {
		err = os.CopyFS(s.dir, files)
	}
	lines := []string{"git init -q && cp .env.example .env", sc.before}
	if s.program == *compose && sc.image != "" { // so that Compose needs no buildx plugin
		lines = append(lines, "docker build --network none --build-arg REGISTRY --tag "+sc.image+" .")
	}
	lines = append(lines, "$C "+s.up+" || { $C logs web; false; }", sc.after, "$C exec -T web touch /dev/shm/same")
	if sc.watch {
		lines = append(lines, "$C "+s.watch+" </dev/null >../watch.log 2>&1 & echo $! >../watch.pid",
			"timeout 120 sh -c 'until grep -qi -e \"watch enabled\" -e \"watching for\" ../watch.log; do sleep 0.1; done' || { cat ../watch.log; false; }")
	}
	for _, line := range lines {
		if err == nil && line != "" {
			err = s.shell(ctx, line)
		}
	}
	if err != nil {
		return err
	}
	return s.await(ctx, draft)
}

// save changes the project's file, and returns the time until a response has the text.
func (s *side) save(ctx context.Context, sc scenario, text string) (time.Duration, error) {
	original, err := projects.ReadFile("testdata/" + sc.project + "/" + sc.edited)
	if err != nil {
		return 0, err
	}
	start := time.Now()
	if err := os.WriteFile(filepath.Join(s.dir, sc.edited), []byte(strings.Replace(string(original), draft, text, 1)), 0o644); err != nil {
		return 0, err
	}
	err = s.await(ctx, text)
	return time.Since(start), err
}

func (s *side) await(ctx context.Context, text string) error {
	client := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, network, address string) (conn net.Conn, err error) {
			err = s.host.Within(func() (err error) { conn, err = new(net.Dialer).DialContext(ctx, network, address); return err })
			return conn, err
		},
	}}
	var body []byte
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); {
		response, err := client.Get("http://127.0.0.1:8000")
		if err == nil {
			body, _ = io.ReadAll(response.Body) // the server may restart meanwhile
			if response.Body.Close(); response.StatusCode == http.StatusOK && strings.Contains(string(body), text) {
				return nil
			}
		}
		if err := sleep.For(ctx, 5*time.Millisecond); err != nil {
			return err
		}
	}
	return errors.Join(fmt.Errorf("%s does not serve %q, but %.2000q", s.program, text, body), s.shell(ctx, "$C logs web; cat ../watch.log; false"))
}

func (s *side) shell(ctx context.Context, line string) error {
	// /run is the lab host's own, so this never reaches a Docker engine of the real machine.
	env := fmt.Sprintf("export DOCKER_HOST=unix:///run/docker.sock C=%s REGISTRY=%s HOME=%s SUDO_USER=; ", s.program, s.registry, filepath.Dir(s.dir))
	if output, exit := s.host.Shell(ctx, s.dir, env+line, nil); exit != 0 {
		return fmt.Errorf("%s: %s: exit code %d\n%s", s.program, line, exit, output)
	}
	return nil
}
