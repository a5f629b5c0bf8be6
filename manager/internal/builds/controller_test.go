package builds

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/internal/buildproto"
	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/blobs"
	"github.com/gitswarm/gitswarm/manager/dispatcher"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// A cluster is a controller with a real store, whose nodes finish builds when the test says so.
type cluster struct {
	restoring atomic.Bool // a backup may have any lost image

	Config
	t       *testing.T
	current *Controller
	resign  func()
	running sync.Map // chan error, by "stack@node" or "copy"
	latest  atomic.Pointer[wire.BuildRequest]
}

func inCluster(t *testing.T, archs []string, test func(*cluster)) {
	synctest.Test(t, func(t *testing.T) {
		keyring, err := seal.Create(filepath.Join(t.TempDir(), "keys"))
		must(t, err)
		state, err := store.Open(store.Config{Dir: t.TempDir(), Node: "m", Keyring: keyring})
		must(t, err)
		defer state.Close()
		content, err := blobs.Open(t.TempDir(), keyring)
		must(t, err)
		defer content.Close()
		for !<-state.Leading() {
		}
		c := &cluster{t: t}
		c.Config = Config{
			Store: state, Blobs: content, Agents: c, Images: c, Log: slog.New(slog.NewTextHandler(t.Output(), nil)), Content: c.content,
			Retained: func(r swarm.StackRecord) []swarm.Digest { return []swarm.Digest{r.Head.Content} },
			Running:  func(r swarm.StackRecord) []swarm.Digest { return []swarm.Digest{r.Rollout.To.Content} },
			Built: func(_ context.Context, r swarm.StackRecord) error {
				return c.accept(r.Name, swarm.Rendered{Content: r.Head.Content})
			},
		}
		for i, arch := range archs {
			must(t, c.propose(store.Command{PutNode: &swarm.Node{
				ID: swarm.NodeID(fmt.Sprint("n", i+1)), State: swarm.NodeReady,
				Description: swarm.NodeDescription{OS: "linux", Arch: arch, Builder: swarm.BuilderStatus{Ready: true}},
			}}))
		}
		c.lead()
		defer func() { c.resign() }()
		test(c)
	})
}

func (c *cluster) lead() {
	ctx, cancel := context.WithCancel(c.t.Context())
	var term sync.WaitGroup
	c.current = New(c.Config)
	term.Go(func() { c.current.Run(ctx) })
	c.resign = func() { cancel(); term.Wait() }
}

func (c *cluster) propose(command store.Command) error {
	_, err := c.Store.Propose(c.t.Context(), command)
	return err
}

func (c *cluster) accept(name swarm.StackName, head swarm.Rendered) error {
	stack := store.AcceptStack{Name: name, Head: head}
	if strings.HasPrefix(string(name), "pr") {
		stack.Preview = &swarm.Preview{Name: "pr"}
	}
	return c.propose(store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{stack}}})
}

func (c *cluster) content(ctx context.Context, digest swarm.Digest) (*swarm.Stack, error) {
	stack := new(swarm.Stack)
	data, err := c.Blobs.Get(ctx, digest)
	return stack, errors.Join(err, codec.Decode(data, stack))
}

func (c *cluster) block(ctx context.Context, name string) error {
	result := make(chan error)
	c.running.Store(name, result)
	defer c.running.Delete(name)
	select {
	case <-ctx.Done():
		return ctx.Err()
	case err := <-result:
		return err
	}
}

func (c *cluster) Build(ctx context.Context, node swarm.NodeID, r wire.BuildRequest, h dispatcher.BuildHandler) (*buildproto.Result, error) {
	c.latest.Store(&r)
	h.Log(buildproto.Log{Text: "output of " + string(node) + "\n"})
	return &buildproto.Result{Digest: r.Platform}, c.block(ctx, strings.Split(r.Image, "/")[2]+"@"+string(node))
}

func (c *cluster) AllowImage(swarm.NodeID, swarm.Digest) func() { return func() {} }

func (c *cluster) Register(_ context.Context, node swarm.NodeID, image swarm.ClusterImage) (swarm.ClusterImage, error) {
	image.Nodes, image.Facts.Manifest = []swarm.NodeID{node}, image.Manifest
	return image, c.propose(store.Command{PutImage: &image})
}

func (c *cluster) Join(ctx context.Context, _ string, parts []swarm.Digest) (swarm.ClusterImage, error) {
	return c.Register(ctx, "n1", swarm.ClusterImage{Manifest: swarm.Digest(fmt.Sprint(parts))})
}

func (c *cluster) Replicate(ctx context.Context, _ swarm.Digest, _ ...swarm.NodeID) error {
	return c.block(ctx, "copy")
}

// push submits a stack with one built service, and returns the build's ID. "pr" and "pr-shop" are previews.
func (c *cluster) push(name swarm.StackName, version string) string {
	stack := &swarm.Stack{Name: name, Services: []swarm.Service{{Name: "web", Build: &appSpec}}}
	r := Resolver{Origin: Origin{Commit: commitOf(c.t, appFiles, files{"app/version": version}), Upload: true}, State: c.Store.View(), Blobs: c.Blobs, Stack: stack}
	if strings.HasPrefix(string(name), "pr") {
		r.Preview = "pr"
	}
	build, err := r.Resolve(c.t.Context(), stack.Services[0])
	must(c.t, err)
	stack.Services[0].BuildID = build.ID
	data, err := codec.Encode(stack)
	must(c.t, err)
	content, err := c.Blobs.PutSecret(c.t.Context(), data)
	must(c.t, err)
	must(c.t, c.accept(name, swarm.Rendered{Content: content, Unbuilt: len(stack.Builds) > 0}))
	synctest.Wait()
	return build.ID
}

// expect compares what nodes are doing and which stacks are accepted. It lets no time pass.
func (c *cluster) expect(want ...string) {
	c.t.Helper()
	synctest.Wait()
	var got []string
	for name := range c.running.Range {
		got = append(got, name.(string))
	}
	for _, r := range c.Store.View().Stacks() {
		if r.Accepted == r.Head {
			got = append(got, string(r.Name)+" accepted")
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		c.t.Fatalf("got %q, want %q", got, want)
	}
}

func (c *cluster) finish(name string, err error) {
	c.t.Helper()
	result, found := c.running.Load(name)
	if !found {
		c.t.Fatalf("%s is not running", name)
	}
	result.(chan error) <- err
	synctest.Wait()
}

func TestProductionPreemptsPreviewAndIsAcceptedAfterTheCopy(t *testing.T) {
	inCluster(t, []string{"amd64"}, func(c *cluster) {
		c.push("pr", "1")
		c.expect("pr@n1")
		c.push("shop", "1")
		c.push("staging", "1")
		c.expect("shop@n1")
		c.finish("shop@n1", nil)
		c.expect("copy")
		c.finish("copy", nil)
		c.expect("pr@n1", "shop accepted", "staging accepted")
		c.finish("pr@n1", nil)
		c.finish("copy", nil)
		c.expect("pr accepted", "shop accepted", "staging accepted")
	})
}

func TestNodeFailureIsRetriedElsewhereButStepFailureIsNot(t *testing.T) {
	inCluster(t, []string{"amd64", "amd64", "amd64"}, func(c *cluster) {
		id := c.push("shop", "1")
		var log strings.Builder
		var follower sync.WaitGroup
		follower.Go(func() { c.current.WriteLog(c.t.Context(), id, true, &log) })
		synctest.Wait()
		for _, attempt := range []string{"shop@n1", "shop@n2"} {
			c.finish(attempt, errors.New("connection lost"))
			c.expect()
			time.Sleep(maxBackoff)
		}
		c.finish("shop@n3", &buildproto.Failure{Code: buildproto.StepFailed})
		if follower.Wait(); strings.Count(log.String(), "output of") != 3 {
			c.t.Errorf("the log should have each attempt once:\n%s", &log)
		}
		c.push("shop", "1")
		time.Sleep(2 * rebuildBackoff)
		c.expect()
		must(c.t, c.propose(store.Command{Operate: &store.Operate{Stack: "shop", Retry: true}}))
		c.expect("shop@n3")
		c.push("shop", "2")
		c.expect("shop@n3") // which has the cache
	})
}

func TestNewLeaderContinuesMultiPlatformBuild(t *testing.T) {
	inCluster(t, []string{"arm64", "amd64"}, func(c *cluster) {
		id := c.push("shop", "1")
		c.resign()
		c.lead()
		c.expect("shop@n2")
		c.finish("shop@n2", nil)
		c.finish("shop@n1", nil)
		c.resign()
		c.lead()
		c.expect("copy")
		c.finish("copy", nil)
		c.expect("shop accepted")
		if build, _ := c.Store.View().Build(id); build.Image.Manifest != "[linux/amd64 linux/arm64]" {
			c.t.Errorf("the image is %s", build.Image.Manifest)
		}
	})
}

func TestRecordsAreBounded(t *testing.T) {
	inCluster(t, []string{"amd64"}, func(c *cluster) {
		first := c.push("shop", "first")
		c.finish("shop@n1", nil)
		c.finish("copy", nil)
		c.push("staging", "first")
		for i := range 2 * keptPerService {
			time.Sleep(time.Second)
			c.push("shop", fmt.Sprint(i))
		}
		time.Sleep(2 * sweepInterval)
		view := c.Store.View()
		if _, kept := view.Build(first); !kept || len(view.Builds()) != keptPerService+2 {
			c.t.Errorf("%d records are left; the one in use is among them: %t", len(view.Builds()), kept)
		}
	})
}

func (c *cluster) Restoring(swarm.Digest) bool { return c.restoring.Load() }
