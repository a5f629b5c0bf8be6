package imageupdate

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/internal/site"
	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/manager/forge"
	"github.com/gitswarm/gitswarm/manager/forge/forgetest"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func digestOf(text string) swarm.Digest {
	return swarm.Digest(fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(text))))
}

// harness has a store and a git server. The repository's only file, "image", holds an image reference.
type harness struct {
	Config
	t          *testing.T
	repo       string
	source     swarm.Source
	forge      *forgetest.Forge
	contents   map[swarm.Digest]*swarm.Stack
	others     []string
	overridden string      // the service whose tag is a stored variable
	loseEdit   atomic.Bool // the next edit of a pull request succeeds, but its response is lost
}

func newHarness(t *testing.T) *harness {
	t.Parallel()
	dir := t.TempDir()
	h := &harness{t: t, repo: filepath.Join(dir, "team/stacks.git"), contents: make(map[swarm.Digest]*swarm.Stack)}
	must(t, os.MkdirAll(h.repo, 0o700))
	h.sh("git init -qb main && git config user.name Ana && git config user.email ana@example.org && git config http.receivepack true")
	h.sh("git config receive.denyCurrentBranch updateInstead && echo app:1.0 >image && git add . && git commit -qm first")
	h.forge = &forgetest.Forge{T: t, Kind: "gitea", Else: &cgi.Handler{
		Path: "/usr/bin/git", Args: []string{"http-backend"}, Env: []string{"GIT_PROJECT_ROOT=" + dir, "GIT_HTTP_EXPORT_ALL=1"},
	}}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPatch && h.loseEdit.Swap(false) {
			w.WriteHeader(http.StatusBadGateway)
			w = httptest.NewRecorder()
		}
		h.forge.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)

	keyring, err := seal.Create(filepath.Join(dir, "keys"))
	must(t, err)
	state, err := store.Open(store.Config{Dir: filepath.Join(dir, "raft"), Node: "m", Keyring: keyring})
	must(t, err)
	t.Cleanup(func() { state.Close() })
	for !<-state.Leading() {
	}
	h.Config = Config{
		Store: state, Git: gitsync.New(gitsync.Config{Dir: filepath.Join(dir, "git")}), Sources: h, Log: slog.New(slog.NewTextHandler(t.Output(), nil)),
		Contents: func(_ context.Context, digest swarm.Digest) (*swarm.Stack, error) { return h.contents[digest], nil },
		Platform: func() string { return "linux/amd64" },
	}
	h.source = swarm.Source{ID: "infra", URL: server.URL + "/team/stacks.git", Branch: "main"}
	h.propose(store.Command{PutCluster: &swarm.Cluster{SecretName: []byte("cluster secret")}})
	h.propose(store.Command{PutSource: &h.source})
	must(t, h.Sync(t.Context(), ""))
	return h
}

func (h *harness) sh(line string) string {
	h.t.Helper()
	cmd := exec.Command("sh", "-c", line)
	cmd.Dir, cmd.Env = h.repo, append(os.Environ(), "GIT_CONFIG_GLOBAL=/dev/null")
	out, err := cmd.CombinedOutput()
	if err != nil {
		h.t.Fatalf("%s: %v\n%s", line, err, out)
	}
	return strings.TrimSpace(string(out))
}

func (h *harness) propose(command store.Command) {
	h.t.Helper()
	_, err := h.Store.Propose(h.t.Context(), command)
	must(h.t, err)
}

func (h *harness) Credential(context.Context, swarm.Source) (swarm.Credential, error) {
	return swarm.Credential{}, nil
}

func (h *harness) Forge(context.Context, swarm.Source, string, string) (*forge.Repository, error) {
	web, _ := gitsync.WebAddress(h.source.URL)
	client, err := forge.At(web, "gitea")
	client.Token, client.Client = forgetest.Token, http.DefaultTransport
	return client, err
}

func (h *harness) Edit(_ context.Context, _ swarm.Source, commit *gitsync.Commit, _ swarm.StackName, changes []swarm.ImageChange) (Edit, error) {
	if slices.ContainsFunc(changes, func(c swarm.ImageChange) bool { return c.Service == h.overridden }) {
		return Edit{Overridden: true}, fmt.Errorf("%s comes from the stored variable TAG", h.overridden)
	}
	data, err := commit.Tree.ReadFile("image", 100)
	data = bytes.ReplaceAll(data, []byte(changes[0].From), []byte(changes[0].To))
	return Edit{Files: map[string][]byte{"image": data}, Others: h.others}, err
}

func (h *harness) Plan(context.Context, swarm.SourceID, swarm.StackName, string) (string, error) {
	return "the plan", nil
}

func (h *harness) Sync(ctx context.Context, _ swarm.SourceID) error {
	commit, err := h.Git.Fetch(ctx, h.source, swarm.Credential{})
	must(h.t, err)
	h.source.Status.Head = commit.Revision
	h.propose(store.Command{SawSource: &store.SawSource{Source: h.source.ID, Status: h.source.Status}})
	return nil
}

// deploy records a healthy stack with one service for each image.
func (h *harness) deploy(name swarm.StackName, policy swarm.UpdatePolicy, images ...string) {
	stack, head := &swarm.Stack{Name: name, Exposed: []string{"TAG"}}, swarm.Rendered{Revision: h.source.Status.Head, Content: digestOf(fmt.Sprint(name, policy, images))}
	for i, image := range images {
		stack.Services = append(stack.Services, swarm.Service{Name: fmt.Sprint("s", i), Task: swarm.TaskSpec{Image: image}, ImageUpdate: policy})
		stack.Services[i].Image.Manifest = digestOf(image)
	}
	h.contents[head.Content] = stack
	h.accept(store.AcceptStack{Name: name, Head: head})
	record, _ := h.Store.View().Stack(name)
	h.propose(store.Command{Decide: &store.Decide{Decision: swarm.Decision{
		Stack: name, Version: record.Version, Healthy: &head, Rollout: &swarm.Rollout{To: head, Phase: swarm.PhaseHealthy},
	}}})
}

func (h *harness) accept(stack store.AcceptStack) {
	h.propose(store.Command{AcceptStacks: &store.AcceptStacks{Source: h.source.ID, Status: h.source.Status, Stacks: []store.AcceptStack{stack}}})
}

// check runs one round on a new leader, and returns the problem of stack shop.
func (h *harness) check(tags ...string) string {
	h.Registry = &countingRegistry{tags: tags}
	New(h.Config).reconcileAll(h.t.Context(), nil)
	record, _ := h.Store.View().Stack("shop")
	return record.Updates.Problem
}

// expectPulls compares the version and state of all pull requests.
func (h *harness) expectPulls(want string) {
	h.t.Helper()
	got := make([]string, len(h.forge.Pulls()))
	for _, pull := range h.forge.Pulls() {
		got[pull.Number-1] = strings.TrimPrefix(pull.Title, "shop: update s0 to ") + map[bool]string{true: " closed"}[pull.Closed]
	}
	if strings.Join(got, ", ") != want {
		h.t.Fatalf("pull requests: got %q, want %q", got, want)
	}
}

var (
	minor  = swarm.UpdatePolicy{Track: swarm.TrackMinor}
	direct = swarm.UpdatePolicy{Track: swarm.TrackMinor, Commit: true}
)

func TestLostResponseOpensNoSecondPullRequest(t *testing.T) {
	h := newHarness(t)
	h.deploy("shop", minor, "app:1.0")
	h.forge.Lose(1)
	if h.check("1.1") == "" || h.check("1.1", "1.2") != "" {
		t.Error("the problem was not recorded and then cleared")
	}
	h.expectPulls("1.2")
	if body := h.forge.Pulls()[0].Body; !strings.Contains(body, "the plan") {
		t.Errorf("no plan in %q", body)
	}
	before := h.Store.View().Index()
	if h.check("1.1", "1.2"); h.Store.View().Index() != before {
		t.Error("a check without news wrote to the log")
	}
}

func TestOnlyAPersonDeclinesAVersion(t *testing.T) {
	h := newHarness(t)
	h.deploy("shop", minor, "app:1.0")
	h.check("1.1", "1.2")
	h.deploy("shop", swarm.UpdatePolicy{}, "app:1.0")
	h.loseEdit.Store(true)
	h.check("1.1", "1.2")
	h.expectPulls("1.2 closed")

	h.deploy("shop", minor, "app:1.0")
	h.check("1.1", "1.2")
	h.expectPulls("1.2 closed, 1.2")
	client, _ := h.Forge(t.Context(), h.source, "", "")
	must(t, client.ClosePullRequest(t.Context(), 2))
	h.check("1.1", "1.2")
	h.check("1.1", "1.2")
	h.expectPulls("1.2 closed, 1.2 closed")

	for image, shown := range map[string]bool{"app:1.0": true, "app:1.2": false, "app:1.3": false} {
		h.deploy("shop", minor, image)
		outdated, err := New(h.Config).Outdated(t.Context(), "shop", false)
		if err != nil || strings.Contains(fmt.Sprint(outdated), "1.2 was declined") != shown {
			t.Errorf("got %+v and error %v", outdated, err)
		}
	}
}

func TestRemovedStackLeavesNoPullRequestOrBranch(t *testing.T) {
	h := newHarness(t)
	h.deploy("shop", minor, "app:1.0")
	h.check("1.1")
	h.accept(store.AcceptStack{Name: "shop", Removed: true})
	h.check("1.1")
	h.expectPulls("1.1 closed")
	if branches := h.sh("git branch"); branches != "* main" {
		t.Errorf("branches: %s", branches)
	}
}

func TestAPersonsCommitOnTheBranchIsKept(t *testing.T) {
	h := newHarness(t)
	h.deploy("shop", minor, "app:1.0")
	h.check("1.1")
	branch := h.forge.Pulls()[0].Branch
	theirs := h.sh("git checkout -q " + branch + " && git commit -q --allow-empty -m fix && git rev-parse HEAD && git checkout -q main")
	h.check("1.2")
	h.expectPulls("1.1")
	h.accept(store.AcceptStack{Name: "shop", Removed: true})
	if h.check("1.2"); h.sh("git rev-parse "+branch) != theirs {
		t.Error("their commit was replaced")
	}
}

func TestDirectCommitNeedsAVerifiedParentAndATrustedKey(t *testing.T) {
	privileges.Require(t, privileges.Programs("ssh-keygen"))
	h := newHarness(t)
	h.deploy("shop", direct, "app:1.0")
	expect := func(signers, problem, image string) {
		t.Helper()
		cluster, _ := h.Store.View().Cluster()
		cluster.Settings.CommitSigners = signers
		h.propose(store.Command{PutCluster: &cluster})
		if got := h.check("1.1"); !strings.Contains(got, problem) || h.sh("cat image") != image {
			t.Fatalf("got %s and problem %q, want %s and %q", h.sh("cat image"), got, image, problem)
		}
	}
	key, err := New(h.Config).SigningKey(t.Context())
	must(t, err)
	ana := "ana " + h.sh("ssh-keygen -qt ed25519 -N '' -f ../key && cat ../key.pub")
	both := ana + "\ngitswarm " + key

	expect(both, "cannot sign a commit on top of", "app:1.0")
	h.sh("git -c gpg.format=ssh commit -S../key -q --allow-empty -m signed")
	must(t, h.Sync(t.Context(), ""))
	expect(ana, "gitswarm image signing-key", "app:1.0")
	h.others = []string{"shop/web in production"}
	expect(both, "would also change shop/web in production", "app:1.0")
	h.others = nil
	expect(both, "", "app:1.1")
}

func TestOverriddenImageIsAProblemAndBlocksNoOtherUpdate(t *testing.T) {
	h := newHarness(t)
	h.overridden = "s0"
	h.deploy("shop", direct, "db:1.0", "app:1.0")
	if problem := h.check("1.1"); !strings.Contains(problem, "stored variable TAG") || h.sh("cat image") != "app:1.1" {
		t.Errorf("got %s and problem %q", h.sh("cat image"), problem)
	}
}

func TestOperatorsKeyReplacesTheDerivedOne(t *testing.T) {
	privileges.Require(t, privileges.Programs("ssh-keygen"))
	h := newHarness(t)
	h.deploy("shop", direct, "app:1.0")
	key := h.sh("ssh-keygen -qt ed25519 -N '' -f ../key && echo bot $(cat ../key.pub) >../signers && cat ../key")
	h.Blob = func(context.Context, swarm.Digest) ([]byte, error) { return []byte(key), nil }
	h.propose(store.Command{PutSecret: &store.ExternalSecret{Kind: swarm.FileSecret, Name: keySecret, Content: digestOf(key)}})
	h.check("1.1")
	h.sh("git -c gpg.ssh.allowedSignersFile=../signers verify-commit main")
}

func TestRehearsalNeverPushes(t *testing.T) {
	h := newHarness(t)
	h.deploy("shop", direct, "app:1.0")
	cluster, _ := h.Store.View().Cluster()
	cluster.Rehearsal = true
	h.propose(store.Command{PutCluster: &cluster})
	if problem := h.check("1.1"); !strings.Contains(problem, "rehearsal") || h.sh("cat image") != "app:1.0" {
		t.Errorf("got %s and problem %q", h.sh("cat image"), problem)
	}
}

func (h *harness) CheckCurrent(ctx context.Context) error {
	return (&site.Fence{Store: h.Store}).Check(ctx)
}
