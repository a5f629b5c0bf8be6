package cutover

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/mount"
	docker "github.com/moby/moby/api/types/swarm"
	dockervolume "github.com/moby/moby/api/types/volume"

	"github.com/gitswarm/gitswarm/manager/status"
)

// fakeMigration migrates a stack whose database, db, stores its rows in a volume. It fakes both
// Docker and gitswarm and records the calls made to them.
type fakeMigration struct {
	*migration
	calls   []string         // calls to both systems, in order
	fail    map[string]error // error to return, by gitswarm subcommand
	claimed bool
	readyAt time.Time // when Docker's containers become ready
}

func (g *fakeMigration) notReady(context.Context, []string) (string, error) {
	if time.Now().Before(g.readyAt) {
		return "Docker service shop_web is not listening on port 80", nil
	}
	return "", nil
}

func (g *fakeMigration) inspect(context.Context, string, bool) (inventory, error) {
	return inventory{}, nil
}
func (g *fakeMigration) Close() error                          { return nil }
func (g *fakeMigration) claim(context.Context, string) error   { g.claimed = true; return nil }
func (g *fakeMigration) unclaim(context.Context, string) error { g.claimed = false; return nil }

func (g *fakeMigration) stop(_ context.Context, services []string) error {
	g.calls = append(g.calls, fmt.Sprint("Docker stops ", services))
	return nil
}

func (g *fakeMigration) start(_ context.Context, replicas map[string]uint64) error {
	g.calls = append(g.calls, fmt.Sprint("Docker starts ", replicas))
	return nil
}

func (g *fakeMigration) gitswarm(_ context.Context, args ...string) (string, error) {
	if args[0] == "apply" {
		call := "gitswarm runs it"
		if args[1] != g.dir {
			call = "gitswarm stops it"
		}
		if slices.Contains(args, fromDocker) {
			call += " alongside Docker"
		}
		if slices.Contains(args, toDocker) {
			call += ", which has the ports"
		}
		if slices.Contains(args, inDocker) {
			call = settled
		}
		g.calls = append(g.calls, call)
	}
	out := "[]"
	if args[0] == "volume" {
		text, _ := json.Marshal([]status.Volume{{ID: "shop/data", Node: "w1"}})
		out = string(text)
	}
	return out, g.fail[args[0]]
}

// settled is the entry in the call log for telling gitswarm that the stack runs in Docker and that
// no migration is in progress.
const settled = "gitswarm knows that Docker runs it"

func newFakeMigration(t *testing.T, p phase) *fakeMigration {
	t.Helper()
	dir := t.TempDir()
	g := &fakeMigration{fail: map[string]error{}}
	g.migration = &migration{
		stack: "shop", node: "w1", dir: filepath.Join(dir, "stacks"), dataDir: dir, timeout: time.Minute, out: io.Discard, origin: g, run: g.gitswarm,
		record:  record{Phase: p, Replicas: map[string]uint64{"shop_db": 1}},
		writers: []string{"shop_db"}, waiting: []string{"shop_db"},
		volumes: []volume{newVolume("data", filepath.Join(dir, "docker"), filepath.Join(dir, "gitswarm"))},
	}
	g.composeFile(t, "services: {db: {image: postgres, volumes: [\"data:/rows\"]}}\nvolumes: {data: {}}\n")
	g.watermark.record = g.recordFile()
	writeFile(t, filepath.Join(dir, "docker", "rows"), "old")
	writeFile(t, filepath.Join(dir, "gitswarm", "rows"), "new")
	return g
}

func (g *fakeMigration) composeFile(t *testing.T, text string) {
	t.Helper()
	writeFile(t, filepath.Join(g.dir, "shop", "compose.yaml"), text)
}

// TestReverseStopsDockerWritersBeforeSwap guards against a stack that was restarted in Docker after
// the migration.
func TestReverseStopsDockerWritersBeforeSwap(t *testing.T) {
	g := newFakeMigration(t, phaseMoved)
	if err := g.reverse(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(g.calls, ", "); !strings.HasPrefix(got, "Docker stops [shop_db], gitswarm stops it") || !strings.HasSuffix(got, "Docker starts map[shop_db:1], "+settled) {
		t.Errorf("unexpected calls: %s", got)
	}
	if rows, err := os.ReadFile(filepath.Join(g.volumes[0].dockerDir, "rows")); err != nil || string(rows) != "new" {
		t.Errorf("Docker's volume contains %q, want \"new\" (err: %v)", rows, err)
	}
}

// TestReverseStartsDockerWithoutQuorum simulates a command that was killed after the database
// stopped in Docker.
func TestReverseStartsDockerWithoutQuorum(t *testing.T) {
	for _, p := range []phase{phaseStopping, phaseBack} {
		g := newFakeMigration(t, p)
		g.fail["apply"] = errors.New("no quorum")
		g.record.Replicas["shop_files"], g.writers = 1, append(g.writers, "shop_files")
		checkError(t, g.reverse(t.Context()), "except for shop_files, which may still be running in gitswarm: run the command again")
		if got := strings.Join(g.calls, ", "); got != "gitswarm stops it alongside Docker, Docker starts map[shop_db:1]" {
			t.Errorf("phase %q: unexpected calls: %s", p, got)
		}
	}
}

// TestFailedReverseRestartsStackInGitswarm simulates a migration that was killed while Docker still
// held the ports, followed by a reverse migration that fails.
func TestFailedReverseRestartsStackInGitswarm(t *testing.T) {
	for _, p := range []phase{phaseStarting, phaseReturning} {
		g := newFakeMigration(t, p)
		writeFile(t, g.volumes[0].dockerDir+".new", "not a directory, so the copy fails")
		err := g.reverse(t.Context())
		if err == nil || !strings.Contains(err.Error(), "the stack is running in gitswarm again") || g.record.Phase != phaseMoved {
			t.Errorf("phase %q: ended in phase %q with error %v", p, g.record.Phase, err)
		}
		if got := strings.Join(g.calls, ", "); !strings.HasSuffix(got, "gitswarm runs it alongside Docker, Docker stops [shop_db], gitswarm runs it") {
			t.Errorf("phase %q: unexpected calls: %s", p, got)
		}
	}
}

// TestMigrationCompletesOnlyAfterFinalApply checks that a failed final apply is retried. Otherwise
// `gitswarm status` would keep suggesting --back for a migrated stack.
func TestMigrationCompletesOnlyAfterFinalApply(t *testing.T) {
	g := newFakeMigration(t, phaseStarting)
	g.fail["apply"] = errors.New("no quorum")
	checkError(t, g.finish(t.Context()), "run the command again")
	delete(g.fail, "apply")
	if err := g.forward(t.Context()); err != nil || g.record.Phase != phaseMoved || g.calls[len(g.calls)-1] != "gitswarm runs it" {
		t.Errorf("got phase %q, calls %v, error %v; want a completed migration", g.record.Phase, g.calls, err)
	}
}

// TestResumeRejectsChangedStack guards against resuming with a changed stack, which could start
// with an empty volume.
func TestResumeRejectsChangedStack(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*fakeMigration)
		want   string
	}{
		"files edited":                {func(*fakeMigration) {}, "have changed since the migration began; run the command again"},
		"started by an older version": {func(g *fakeMigration) { g.record.Content = "" }, "does not mount volume data"},
	} {
		t.Run(name, func(t *testing.T) {
			g := newFakeMigration(t, phaseNone)
			g.hasRecord = true
			if err := errors.Join(g.savePhase(phaseNone), g.watermark.touch()); err != nil { // as an earlier migration would have
				t.Fatal(err)
			}
			if err := g.accept(t.Context()); err != nil {
				t.Fatal(err)
			}
			g.record.Phase, g.calls = phaseStopping, nil
			if err := g.accept(t.Context()); err != nil {
				t.Errorf("resume with unchanged files: %v", err)
			}
			g.composeFile(t, "services: {db: {image: postgres, volumes: [\"rows:/rows\"]}}\nvolumes: {rows: {}}\n")
			c.change(g)
			checkError(t, g.forward(t.Context()), c.want)
			if got := strings.Join(g.calls, ", "); !strings.HasSuffix(got, "Docker starts map[shop_db:1], "+settled) || strings.Contains(got, "gitswarm runs it") {
				t.Errorf("stack was not rolled back to Docker; calls: %s", got)
			}
		})
	}
}

// TestReverseRequiresOriginalServices checks that the stack is not stopped in gitswarm unless
// Docker can take over its data.
func TestReverseRequiresOriginalServices(t *testing.T) {
	data := mount.Mount{Type: mount.TypeVolume, Source: "shop_data", Target: "/rows"}
	for name, c := range map[string]struct {
		db       []mount.Mount
		replicas uint64
		change   func(*record, *swarmStack)
		want     string // substring of the error
	}{
		"unchanged":                            {[]mount.Mount{data}, 0, func(*record, *swarmStack) {}, ""},
		"service removed":                      {[]mount.Mount{data}, 0, func(_ *record, d *swarmStack) { d.services = nil }, "Docker service shop_db no longer exists; recreate it"},
		"also running in Docker":               {[]mount.Mount{data}, 1, func(*record, *swarmStack) {}, "docker service scale shop_db=0"},
		"interrupted while starting in Docker": {[]mount.Mount{data}, 1, func(r *record, _ *swarmStack) { r.Phase = phaseBack }, ""},
		"volume no longer mounted":             {nil, 0, func(*record, *swarmStack) {}, "no longer mount volume data"},
	} {
		t.Run(name, func(t *testing.T) {
			r := record{Replicas: map[string]uint64{"shop_db": 1}}
			db := dockerService("shop", "shop_db", data)
			d := swarmStack{stack: "shop", services: []docker.Service{db}, volumes: []dockervolume.Volume{{Name: "shop_data", Mountpoint: "/docker/data"}}}
			before, err := d.inventory()
			if err := errors.Join(err, r.verifyInventory(before)); err != nil {
				t.Fatalf("start migration: %v", err)
			}

			r.Phase = phaseMoved
			d.services[0].Spec.TaskTemplate.ContainerSpec.Mounts, *d.services[0].Spec.Mode.Replicated.Replicas = c.db, c.replicas
			c.change(&r, &d)
			after, err := d.inventory()
			if err != nil {
				t.Fatal(err)
			}
			checkError(t, r.verifyInventory(after), c.want)
		})
	}
}
