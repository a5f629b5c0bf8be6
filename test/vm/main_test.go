//go:build vm

package vm

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

var (
	before    = flag.String("before", "", "the `version` or commit that is installed first, and upgraded")
	beforeDeb = flag.String("before-deb", "", "a `file` to install first, instead of building the deb of -before")
	newDeb    = flag.String("deb", "", "a `file` to upgrade to, instead of building the deb of HEAD")
	hold      = flag.Bool("hold", false, "keep the machines running after a failed step, to debug and retry it")
)

const root = "../.."

// debs is the directory of the packages that the tests build and share.
var debs string

func TestMain(m *testing.M) {
	lab.WipeIfAsked()
	var err error
	if debs, err = os.MkdirTemp("", "gitswarm-debs"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	code := m.Run()
	os.RemoveAll(debs)
	os.Exit(code)
}

// cluster is a manager and a worker, with a registry and a git server on their network.
type cluster struct {
	*lab.Cluster
	n1, n2  *machine
	repo    *lab.Repo
	repoURL string
	dir     string
}

// TestDebOnStockDebian runs all steps on one cluster, because booting is expensive.
func TestDebOnStockDebian(t *testing.T) {
	ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	c := newCluster(ctx, t)
	if err := errors.Join(ensureDeb(ctx, beforeDeb, *before), c.PushSoftware(ctx, "postgres")); err != nil {
		t.Fatal(err)
	}
	c.runSteps(ctx, t, []step{
		{"boot", c.boot},
		{"install", c.install},
		{"add", c.add},
		{"deploy", c.deploy},
		{"upgrade", c.upgrade},
		{"restart the daemon", c.restartDaemon},
		{"apparmor", c.apparmor},
		{"oom kill", c.oomKill},
		{"doctor", c.doctor},
		{"traffic", c.traffic},
		{"reboot", c.reboot},
		{"power cut", c.powerCut},
		{"build", c.build},
		{"remove", c.remove},
		{"add again", c.addAgain},
	})
}

type step struct {
	name string
	run  func(context.Context) error
}

// runSteps runs each step as a subtest, until one fails.
func (c *cluster) runSteps(ctx context.Context, t *testing.T, steps []step) {
	for _, step := range steps {
		passed := t.Run(step.name, func(t *testing.T) {
			err := step.run(ctx)
			for err != nil && *hold && c.awaitRetry(ctx, t, err) {
				err = step.run(ctx)
			}
			if err != nil {
				t.Error(err)
			}
		})
		if !passed && (!*hold || ctx.Err() != nil) {
			c.logState(ctx, t)
			return
		}
	}
}

// newCluster boots the machines without the masked systemd units.
func newCluster(ctx context.Context, t *testing.T, masked ...string) *cluster {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	build := exec.CommandContext(ctx, "./image.sh")
	build.Stderr = os.Stderr
	image, err := build.Output()
	must(err)

	l, err := lab.New(ctx, os.Stderr)
	must(err)
	t.Cleanup(func() { must(l.Close()) })
	c := &cluster{dir: t.TempDir()}
	c.Cluster, err = l.NewCluster(0)
	must(err)
	t.Cleanup(func() { must(c.Close()) })
	for i, m := range []**machine{&c.n1, &c.n2} {
		*m, err = newMachine(ctx, c.Cluster, strings.TrimSpace(string(image)), c.dir, i+1)
		must(err)
		(*m).masked = masked
		must((*m).powerOn(ctx))
		t.Cleanup((*m).cutPower)
	}

	must(c.PushStandIn(ctx, "shell:1", lab.StandIn{}))
	c.repo, c.repoURL, err = c.NewRepo("stacks")
	must(err)
	must(ensureDeb(ctx, newDeb, "HEAD"))
	return c
}

// ensureDeb packages the programs of a release or a commit, as `make packages` does, unless deb
// names a file already.
func ensureDeb(ctx context.Context, deb *string, commit string) error {
	if *deb != "" {
		return nil
	}
	dir, err := os.MkdirTemp(debs, "")
	if err != nil {
		return err
	}
	const script = `commit=$(scripts/release-commit "$1")
git clone --quiet --shared --no-checkout . "$0/tree"
git -C "$0/tree" checkout --quiet --detach "$commit"
scripts/packages "$0/dist" "$0/tree"
mv "$0"/dist/*.deb "$0/gitswarm.deb"`
	if err := command(ctx, root, "sh", "-ec", script, dir, commit); err != nil {
		return err
	}
	*deb = filepath.Join(dir, "gitswarm.deb")
	return nil
}

// awaitRetry pauses so that a developer can debug a failed step, and reports whether to retry it.
func (c *cluster) awaitRetry(ctx context.Context, t *testing.T, failure error) bool {
	t.Logf("%v\nTo log in: nsenter --target %d --net ssh -i %s/key root@%s (likewise for n2)\nTo continue: touch %s/retry, or %[5]s/skip",
		failure, c.n1.qemu.Process.Pid, c.n1.dir, c.n1.address, c.dir)
	for ; ctx.Err() == nil; time.Sleep(time.Second) {
		for name, retry := range map[string]bool{"retry": true, "skip": false} {
			if os.Remove(filepath.Join(c.dir, name)) == nil {
				return retry
			}
		}
	}
	return false
}

// logState logs the end of each console, and of each daemon's log if its machine is reachable.
func (c *cluster) logState(ctx context.Context, t *testing.T) {
	for _, m := range []*machine{c.n1, c.n2} {
		console, _ := os.ReadFile(filepath.Join(m.dir, "console.log")) // missing if QEMU did not start
		t.Logf("console of %s:\n%s", m.name, console[max(0, len(console)-4096):])
		if m.client != nil && ctx.Err() == nil { // an interrupt has ended the machines
			text, err := m.output(ctx, "journalctl -u gitswarm -n 60 --no-pager -o cat; gitswarm ps -a || true")
			t.Logf("daemon of %s: %v\n%s", m.name, err, text)
		}
	}
}

// onBoth runs f for both machines concurrently.
func (c *cluster) onBoth(f func(*machine) error) error {
	other := make(chan error, 1)
	go func() { other <- f(c.n2) }()
	return errors.Join(f(c.n1), <-other)
}

// release pushes a new release of the stack. It changes a value so that every container except the
// database is replaced.
func (c *cluster) release(ctx context.Context, number int) error {
	commit, err := c.push(ctx, "testdata/compose.yaml", number)
	if err != nil {
		return err
	}
	return c.n1.expect(ctx, fmt.Sprintf("gitswarm status shop --wait --timeout %s --revision %s", timeout, commit))
}

// push commits a Compose file as the stack "shop", and makes the repository a source of the cluster.
func (c *cluster) push(ctx context.Context, file string, number int) (commit string, err error) {
	compose, err := os.ReadFile(file)
	if err != nil {
		return "", err
	}
	env := fmt.Sprintf("REGISTRY=%s\nRELEASE=%d\n# %s\n", c.Registry, number, time.Now())
	if err := c.repo.Write(map[string]string{"shop/compose.yaml": string(compose), "shop/.env": env}); err != nil {
		return "", err
	}
	if commit, err = c.repo.Push(fmt.Sprint("release ", number)); err != nil {
		return "", err
	}
	return commit, c.n1.expect(ctx, "gitswarm source ls | grep -q stacks || gitswarm source add --yes --repo "+c.repoURL)
}
