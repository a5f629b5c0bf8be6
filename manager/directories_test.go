package manager

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/gitswarm/gitswarm/internal/filetree"
	"github.com/gitswarm/gitswarm/internal/testutil/partialclone"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const mountsConf = "    volumes: [\"./conf:/conf:ro\"]\n"

func siteForDirectories(t *testing.T, level int) *site {
	s := newSite(t)
	s.image("1")
	s.lead()
	s.set("n1", "", func(n *swarm.Node) { n.Description.Level = level })
	return s
}

func TestBlobsOfMountedDirectoriesStayForRollbacks(t *testing.T) {
	s := siteForDirectories(t, swarm.Level)
	files := map[string]string{"shop/compose.yaml": web("1", mountsConf), "shop/conf/large": strings.Repeat("x", 200_000)}
	for i := range 200 {
		files[fmt.Sprint("shop/conf/", i)] = "first"
	}
	needed := map[swarm.Digest]bool{}
	for _, commit := range []map[string]string{files, {"shop/conf/7": "second"}} {
		s.pushAndSync(commit)
		known := len(needed)
		must(t, filetree.Mark(t.Context(), s.config.Blobs.Get, s.spec(s.healthy("shop")).Files[0].Content, needed))
		if len(needed) == known {
			t.Fatal("the commit did not change the directory")
		}
	}
	live, err := s.manager.liveBlobs(t.Context(), s.config.Store.View())
	must(t, err)
	for digest := range needed {
		if !live[digest] || !s.config.Blobs.Has(digest) {
			t.Errorf("blob %s is missing, or would be swept", digest)
		}
	}
}

func TestUnusableFileInAMountedDirectoryIsNamed(t *testing.T) {
	s := siteForDirectories(t, swarm.Level)
	s.push(map[string]string{"shop/compose.yaml": web("1", mountsConf), "shop/conf/sub/key": "\x00GITCRYPT\x00\x01"})
	s.refusedFor("shop", `shop/compose.yaml:5: services.web.volumes: "shop/conf/sub/key" is encrypted by git-crypt`)
}

// The repository has one large file or directory under many names, so reading them all would take minutes.
func TestAnOversizedMountIsRefusedWithoutHoldingUpOtherStacks(t *testing.T) {
	for refusal, c := range map[string]struct{ bytes, files, dirs int }{
		"the stack mounts more than 4096 MiB":   {bytes: 5 << 20, files: 30, dirs: 30},
		"shop/conf has more than 1000000 files": {bytes: 1, files: 1000, dirs: 1000},
	} {
		t.Run(refusal, func(t *testing.T) {
			s := siteForDirectories(t, swarm.Level)
			s.push(map[string]string{"shop/compose.yaml": web("1", mountsConf), "shop/conf/a": "a", "blog/compose.yaml": web("1", "")})
			s.healthy("shop")
			script := fmt.Sprintf(`set -e
				tree() { seq "$1" | sed "s/^/$2\t/" | git mktree; }
				files=$(tree %d "100644 blob $(head -c %d /dev/zero | git hash-object -w --stdin)")
				shop=$({ git ls-tree main:shop compose.yaml; printf '040000 tree %%s\tconf\n' "$(tree %d "040000 tree $files")"; } | git mktree)
				root=$(printf '040000 tree %%s\tshop\n040000 tree %%s\tblog\n040000 tree %%s\tnews\n' "$shop" $(git rev-parse main:blog main:blog) | git mktree)
				git update-ref refs/heads/main "$(git -c user.name=Ana -c user.email=ana@example.org commit-tree -p main -m large "$root")"`,
				c.files, c.bytes, c.dirs)
			s.git(s.repo, "-c", "alias.enlarge=!"+script, "enlarge")
			s.refusedFor("shop", refusal)
			s.healthy("news")
		})
	}
}

func TestACommitOfManyFilesChangesOnlyTheStacksThatReadThem(t *testing.T) {
	s := siteForDirectories(t, swarm.Level)
	s.push(map[string]string{"shop/compose.yaml": web("1", mountsConf), "shop/conf/a": "a", "blog/compose.yaml": web("1", "")})
	shop, blog := s.healthy("shop"), s.healthy("blog")
	files := map[string]string{"shop/conf/a": "b"}
	for i := range maxComparedPaths + 1 {
		files[fmt.Sprint("docs/", i)] = "text"
	}
	s.pushAndSync(files)
	if s.healthy("shop").Accepted.Content == shop.Accepted.Content {
		t.Error("shop was not updated")
	}
	if now := s.healthy("blog"); now.Head != blog.Head {
		t.Errorf("blog went from %v to %v", blog.Head, now.Head)
	}
}

// followSlowMount follows a repository whose stack shop mounts a file that the server sends only after release.
// The further files are part of the same commit.
func followSlowMount(s *site, files map[string]string) (server partialclone.Server, release func()) {
	files["deploy/shop/compose.yaml"] = strings.ReplaceAll(web("1", "    volumes: ['../../site:/site:ro']\n"), "REGISTRY", s.registry)
	files["site/videos/slow"] = "slow"
	for i := range 2001 { // the loader looks at the first 2,000
		files[fmt.Sprint("site/", i)] = "text"
	}
	server = partialclone.Serve(s.T, files)
	git, slow := server.Config.Handler, make(chan struct{})
	release = sync.OnceFunc(func() { close(slow) })
	s.Cleanup(release)
	server.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		request, _ := io.ReadAll(r.Body)
		if bytes.Contains(request, []byte(plumbing.ComputeHash(plumbing.BlobObject, []byte("slow")).String())) {
			<-slow
		}
		r.Body = io.NopCloser(bytes.NewReader(request))
		git.ServeHTTP(w, r)
	})
	source := swarm.Source{ID: "src-1", URL: server.URL + "/.git", Path: "deploy", Approved: true, Poll: time.Second}
	s.propose(store.Command{PutSource: &source})
	return server, release
}

func (s *site) untilRuns(name swarm.StackName) {
	s.until(string(name)+" runs", func(v *store.View) bool { record, _ := v.Stack(name); return record.Healthy.Content != "" })
}

func (s *site) untilShopWaitsForItsFiles() {
	s.until("shop waits for its files", func(v *store.View) bool {
		record, _ := v.Stack("shop")
		return record.Problem != nil && strings.Contains(record.Problem.Text, "still reading the files that it mounts from site")
	})
}

func TestANewLeaderFinishesASlowMount(t *testing.T) {
	s := siteForDirectories(t, swarm.Level)
	_, release := followSlowMount(s, map[string]string{})
	s.untilShopWaitsForItsFiles()
	s.lead()
	release()
	s.untilRuns("shop")
}

func TestReadingEndsWhenItsStackNoLongerWaitsForIt(t *testing.T) {
	s := siteForDirectories(t, swarm.Level)
	s.push(map[string]string{"shop/compose.yaml": web("1", ""), "blog/compose.yaml": web("missing", "")})
	s.healthy("shop")
	s.until("blog waits for its image", func(v *store.View) bool { record, _ := v.Stack("blog"); return record.Problem != nil })
	jobs, canceled := directoryJobs{slow: map[swarm.StackName]*directoryJob{}}, map[swarm.StackName]bool{}
	for _, name := range []swarm.StackName{"shop", "blog", "removed"} {
		jobs.slow[name] = &directoryJob{cancel: func() { canceled[name] = true }}
	}
	jobs.cancelObsolete(s.config.Store.View())
	if !canceled["shop"] || !canceled["removed"] || canceled["blog"] || len(jobs.slow) != 1 {
		t.Errorf("canceled %v, and kept %v; want only blog kept", canceled, jobs.slow)
	}
}

func TestASlowFetchIsReported(t *testing.T) {
	s := siteForDirectories(t, swarm.Level)
	_, release := followSlowMount(s, map[string]string{"deploy/README": "slow"})
	s.until("the fetch is reported", func(*store.View) bool {
		slow := s.monitor.Failing()
		return len(slow) == 1 && slow[0].Item == "src-1" && strings.HasPrefix(slow[0].Error, "fetching main@")
	})
	release()
	s.untilRuns("shop")
	s.until("nothing is reported", func(*store.View) bool { return len(s.monitor.Failing()) == 0 })
}

func TestASlowMountDoesNotHoldUpLaterCommits(t *testing.T) {
	s := siteForDirectories(t, swarm.Level)
	server, release := followSlowMount(s, map[string]string{})
	s.untilShopWaitsForItsFiles()
	server.Commit(map[string]string{"deploy/blog/compose.yaml": strings.ReplaceAll(web("1", ""), "REGISTRY", s.registry)})
	s.untilRuns("blog")

	server.Commit(map[string]string{"site/new": "new"})
	before := s.record("shop").Head.Revision
	s.until("shop waits at the newest commit", func(v *store.View) bool { record, _ := v.Stack("shop"); return record.Head.Revision != before })
	release()
	s.untilRuns("shop")
}

func TestASlowMountDoesNotSplitItsCommit(t *testing.T) {
	s := siteForDirectories(t, swarm.Level)
	_, release := followSlowMount(s, map[string]string{"deploy/blog/compose.yaml": strings.ReplaceAll(web("1", ""), "REGISTRY", s.registry)})
	var since time.Time
	s.until("shop has been read for longer than a commit to one stack would wait", func(v *store.View) bool {
		if len(v.Stacks()) > 0 {
			t.Fatal("a part of the commit was accepted")
		}
		if reading := s.monitor.Failing(); since.IsZero() && len(reading) == 1 && reading[0].Item == "src-1/shop" {
			since = time.Now()
		}
		return !since.IsZero() && time.Since(since) > directoryPatience
	})
	release()
	s.untilRuns("blog")
	s.untilRuns("shop")
}

func TestMountedDirectoryWaitsForOlderNodes(t *testing.T) {
	s := siteForDirectories(t, swarm.ComposeLevel-1)
	s.push(map[string]string{"shop/compose.yaml": web("1", mountsConf), "shop/conf/a": "a"})
	s.waits("shop", "mount a directory of the repository in shop/web: these nodes run an older build")
	s.set("n1", "", func(n *swarm.Node) { n.Description.Level = swarm.Level })
	s.healthy("shop")
}

func TestUpgradeKeepsADirectoryThatIsMountedFileByFile(t *testing.T) {
	s := siteForDirectories(t, swarm.Level)
	s.push(map[string]string{"shop/compose.yaml": web("1", mountsConf), "shop/conf/a": "a"})
	s.healthy("shop")
	before := s.readByAnotherBuild("shop", func(stack *swarm.Stack) {
		content, err := s.config.Blobs.Put(t.Context(), []byte("a"))
		must(t, err)
		stack.Services[0].Task.Files = []swarm.File{{Kind: swarm.FileRepo, Name: "shop/conf/a", Target: "/conf/a", Content: content}}
	})
	s.config.Build = "next"
	s.lead()
	s.until("the difference is noted", func(v *store.View) bool { record, _ := v.Stack("shop"); return record.Reread != nil })
	const want = "(shop/conf/ is now mounted whole and hides the image's /conf)"
	if now := s.record("shop"); now.Accepted != before.Accepted || !strings.Contains(now.Reread.Why, want) {
		t.Errorf("accepted %+v, and says %q; want the old revision and %q", now.Accepted, now.Reread.Why, want)
	}
}

func TestMountOfTheStacksDirectoryLeavesFilesForOtherKeysEncrypted(t *testing.T) {
	s := newSite(t)
	s.withSecrets()
	s.image("1")
	s.lead()
	s.set("n1", "", func(n *swarm.Node) { n.Description.Level = swarm.Level })
	s.push(map[string]string{
		"shop/compose.yaml": web("1", "    volumes: ['.:/app:ro']\n"),
		"shop/own.yaml":     s.encrypted("encrypted/settings.yaml"), "shop/other.yaml": s.encrypted("pgp.yaml"),
	})
	record := s.healthy("shop")
	if files := s.spec(record).Files; len(files) != 2 || files[1].Target != "/app/own.yaml" {
		t.Errorf("the task mounts %v", files)
	}
	if !strings.Contains(fmt.Sprint(record.Warnings), "shop/other.yaml stays encrypted") {
		t.Errorf("warnings: %v", record.Warnings)
	}
	s.push(map[string]string{"shop/own.yaml": s.encrypted("pgp.yaml")})
	s.refusedFor("shop", "shop/own.yaml is encrypted by sops only for PGP")
}
