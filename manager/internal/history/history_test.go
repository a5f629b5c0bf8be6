package history_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/blobs"
	"github.com/gitswarm/gitswarm/manager/internal/history"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const day = 24 * time.Hour

// cluster is the real state machine, blob store and API, without Raft.
type cluster struct {
	testing.TB
	history.Archiver
	fork   *store.Fork
	server *api.Server
	token  string
}

type noChanges struct{}

func (noChanges) Next() <-chan struct{} { return nil }
func (noChanges) Close()                {}

func newCluster(t testing.TB) *cluster {
	c := &cluster{TB: t}
	keyring, err := seal.Create(filepath.Join(t.TempDir(), "keys"))
	c.must(err)
	c.Store, err = store.Open(store.Config{Dir: t.TempDir(), Node: "m", Keyring: keyring})
	c.must(err)
	defer c.Store.Close()
	c.fork, err = c.Store.Fork()
	c.must(err)
	c.Store = c.fork.Store
	c.Blobs, err = blobs.Open(t.TempDir(), keyring)
	c.must(err)
	t.Cleanup(func() { c.Blobs.Close() })
	c.server = api.New(api.Config{
		View: func() api.View { return c.Store.View() }, Changes: func() api.Changes { return noChanges{} }, Blobs: c.Blobs,
	})
	c.do(store.Command{PutSource: &swarm.Source{ID: "apps"}})
	c.logIn("")
	return c
}

func (c *cluster) must(err error) {
	if err != nil {
		c.Helper()
		c.Fatal(err)
	}
}

func (c *cluster) do(command store.Command) {
	command.At = c.Store.Now()
	_, err := c.Store.Propose(c.Context(), command)
	c.must(err)
}

func (c *cluster) logIn(source swarm.SourceID) {
	token := swarm.UserToken{Name: "ana", Role: swarm.UserOperator, Source: source, Expires: time.Now().Add(1000 * day)}
	c.token, token.ID, token.Hash = access.NewToken()
	c.do(store.Command{PutToken: &token})
}

func (c *cluster) maintain() {
	_, err := c.Maintain(c.Context())
	c.must(err)
}

func (c *cluster) commit(stacks ...store.AcceptStack) {
	digest := codec.DigestBytes(fmt.Append(nil, c.Store.View().Index()))
	head := swarm.Rendered{
		Revision: swarm.Revision("main@sha1:" + digest[7:47]), Content: digest,
		Author: "Ana", Subject: "Update the payment provider", Committed: c.Store.Now(),
	}
	for i := range stacks {
		stacks[i].Head = head
	}
	c.do(store.Command{
		Change: &changelog.Request{Author: head.Author, Summary: head.Subject},
		AcceptStacks: &store.AcceptStacks{
			Source: "apps", Status: swarm.SourceStatus{Head: head.Revision},
			Stacks: stacks, LogKeys: true,
		},
	})
}

// refuse records commits that end at once.
func (c *cluster) refuse(stack swarm.StackName, commits int) {
	for range commits {
		c.commit(store.AcceptStack{Name: stack, Problem: &swarm.Problem{Kind: swarm.ProblemPolicy, Text: "web is privileged"}})
	}
}

// refuseAll records one commit to stack0, stack1 and so on.
func (c *cluster) refuseAll(count int, reason string) {
	stacks := make([]store.AcceptStack, count)
	for i := range stacks {
		stacks[i].Name = swarm.StackName(fmt.Sprint("stack", i))
		stacks[i].Problem = &swarm.Problem{Kind: swarm.ProblemPolicy, Text: reason}
	}
	c.commit(stacks...)
}

func (c *cluster) audit(stack swarm.StackName, events int) {
	for i := range events {
		c.do(store.Command{KeepAudits: true, Audit: &swarm.Event{Kind: "audit", Stack: stack, Text: fmt.Sprint(i)}})
	}
}

func (c *cluster) request(method, path, body string, code int) string {
	r, w := httptest.NewRequest(method, path, strings.NewReader(body)), httptest.NewRecorder()
	r.Header.Set("Authorization", "Bearer "+c.token)
	if c.server.UsersHandler().ServeHTTP(w, r); w.Code != code {
		c.Fatalf("%s %s: got %d %s, want %d", path, body, w.Code, w.Body, code)
	}
	return w.Body.String()
}

func (c *cluster) get(path string) string { return c.request(http.MethodGet, path, "", http.StatusOK) }

// names pages through a stack's history.
func (c *cluster) names(stack string) (names []string) {
	for before := ""; ; before = names[len(names)-1] {
		var page []control.HistoryEntry
		c.must(json.Unmarshal([]byte(c.get("/v1/stacks/"+stack+"/history?before="+before)), &page))
		for _, entry := range page {
			names = append(names, entry.Name())
		}
		if len(page) != control.HistoryPage {
			return names
		}
	}
}

func (c *cluster) expectEvents(query string, first, count int) {
	c.Helper()
	next := first
	for line := range strings.Lines(c.get("/v1/events?" + query)) {
		var event control.Event
		if c.must(json.Unmarshal([]byte(line), &event)); event.Text != fmt.Sprint(next) {
			c.Fatalf("%s: got event %q, want %d", query, event.Text, next)
		}
		next++
	}
	if next-first != count {
		c.Errorf("%s: got %d events, want %d", query, next-first, count)
	}
}

func TestArchivedChangesStayInTheHistoryOfARenamedStack(t *testing.T) {
	c := newCluster(t)
	c.refuse("shop", 700)
	c.commit(store.AcceptStack{Name: "store", Was: "shop"})
	c.refuse("shop", 1)
	before := c.names("store")
	c.maintain()
	if _, found := c.Store.View().Change(1); found {
		t.Error("the oldest change is still in memory")
	}
	if after := c.names("store"); len(after) != 701 || !slices.Equal(before, after) {
		t.Errorf("history = %v, was %v", after, before)
	}
	if got := c.names("shop"); !slices.Equal(got, []string{"c-702"}) {
		t.Errorf("history of a new stack with the former name = %v", got)
	}
	if got := c.get("/v1/changes/c-1"); !strings.Contains(got, `"stack":"store"`) {
		t.Errorf("c-1 = %s", got)
	}
	c.request(http.MethodPost, "/v1/stacks/store/rollback", `{"to":"c-1"}`, http.StatusConflict)
	c.request(http.MethodPost, "/v1/stacks/shop/rollback", `{"to":"c-1"}`, http.StatusNotFound)
	c.logIn("infra")
	c.request(http.MethodGet, "/v1/changes/c-1", "", http.StatusNotFound)
}

type countedBlobs struct {
	*blobs.Blobs
	reads int
}

func (b *countedBlobs) Get(ctx context.Context, digest swarm.Digest) ([]byte, error) {
	b.reads++
	return b.Blobs.Get(ctx, digest)
}

func TestAFirstPageThatHasLeftMemoryTakesOneRead(t *testing.T) {
	c := newCluster(t)
	start := c.Store.Now()
	expect := func(rows int) {
		t.Helper()
		c.maintain()
		view, counted := c.Store.View(), &countedBlobs{Blobs: c.Blobs}
		stack, _ := view.Stack("stack7")
		reader := history.Reader{State: view, Blobs: counted}
		page, err := reader.Entries(t.Context(), status.Snapshot{}, stack, history.Page{Limit: control.HistoryPage})
		if c.must(err); counted.reads != 1 || len(page) != min(rows, control.HistoryPage) {
			t.Fatalf("got %d of %d rows with %d reads", len(page), rows, counted.reads)
		}
		for i, entry := range page {
			if want := view.LastChange() - changelog.ID(i); entry.Change != want.String() {
				t.Fatalf("row %d is %s, want %s", i, entry.Change, want)
			}
		}
		if all := c.names("stack7"); len(all) != rows {
			t.Errorf("history = %v, want %d rows", all, rows)
		}
	}
	for n := 1; n <= 80; n++ {
		c.fork.SetNow(start.Add(time.Duration(n) * day))
		c.refuseAll(25, strings.Repeat("x", 2000)) // 34 of these fit into memory, and two fill a segment
		if n >= 40 && n%10 == 0 {
			expect(n)
		}
	}
	c.fork.SetNow(start.Add(changelog.DefaultRetention + 40*day))
	expect(40)
	if got := c.get("/v1/changes/c-41"); strings.Count(got, `"stack":`) != 25 {
		t.Errorf("c-41 lacks some of its stacks: %s", got)
	}
}

func TestHistoryListsCommitsThatWereRefusedSinceTheStackExists(t *testing.T) {
	c := newCluster(t)
	unsigned := store.Command{Change: &changelog.Request{}, SawSource: &store.SawSource{
		Source: "apps", Status: swarm.SourceStatus{Refused: []swarm.Revision{"main@sha1:abcd"}, RefusedReason: "unsigned"},
	}}
	c.do(unsigned)
	c.commit(store.AcceptStack{Name: "shop"})
	c.do(unsigned)
	if got := c.names("shop"); !slices.Equal(got, []string{"c-3", "c-2"}) {
		t.Errorf("history = %v", got)
	}
}

func TestNoAuditEventIsLostInABurst(t *testing.T) {
	c := newCluster(t)
	c.audit("db", 3)
	c.fork.SetNow(c.Store.Now().Add(day))
	c.audit("shop", 2600)
	c.maintain()
	if n := len(c.Store.View().AuditEvents()); n >= 1500 {
		t.Errorf("%d audit events are in memory", n)
	}
	c.expectEvents("stack=db", 0, 3)
	c.expectEvents("limit=1700", 900, 1700)
	c.expectEvents("limit=0&from="+c.Store.Now().UTC().Format(time.RFC3339), 0, 2600)
	c.logIn("infra")
	c.expectEvents("limit=0", 0, 0)

	segment := c.Store.View().Segments()[0]
	again := store.Command{Archive: &changelog.Archival{Audits: segment.Last, Into: segment}}
	if _, err := c.Store.Propose(t.Context(), again); !errors.Is(err, store.ErrStale) {
		t.Errorf("archiving events twice: %v", err)
	}
}

func TestEventsFollowAStackAcrossRenames(t *testing.T) {
	c := newCluster(t)
	c.commit(store.AcceptStack{Name: "shop"})
	c.audit("shop", 1500)
	c.commit(store.AcceptStack{Name: "store", Was: "shop"})
	c.do(store.Command{Audit: &swarm.Event{Kind: "audit", Stack: "store", Text: "1500"}})
	c.commit(store.AcceptStack{Name: "market", Transfer: &swarm.Transfer{From: "store"}})
	c.audit("shop", 1) // another stack
	c.maintain()
	c.expectEvents("stack=market&limit=0", 0, 1501)
	c.logIn("apps")
	c.expectEvents("stack=market&limit=0", 0, 1501)
	c.logIn("infra")
	c.expectEvents("limit=0", 0, 0)
}

func TestRecordsExpireExceptForOpenChangesAndTheHead(t *testing.T) {
	c := newCluster(t)
	c.commit(store.AcceptStack{Name: "open"})
	c.refuse("shop", 400)
	c.audit("db", 1500)
	c.fork.SetNow(c.Store.Now().Add(364 * day))
	c.maintain()
	c.expectEvents("stack=db&limit=0", 0, 1500)
	c.get("/v1/changes/c-2")

	c.do(store.Command{PutCluster: &swarm.Cluster{Settings: swarm.ClusterSettings{HistoryRetention: 90 * day}}})
	c.maintain()
	c.expectEvents("stack=db", 0, 0)
	if got := append(c.names("open"), c.names("shop")...); !slices.Equal(got, []string{"c-1", "c-401"}) {
		t.Errorf("remaining changes = %v", got)
	}
	index := c.Store.View().Index()
	if c.maintain(); c.Store.View().Index() != index {
		t.Error("a pass with nothing to do wrote to the log")
	}
}

func TestTheOldestSegmentsGoWhenTheArchiveIsFull(t *testing.T) {
	c := newCluster(t)
	for _, blob := range []swarm.Digest{"a", "b", "c"} {
		segment := changelog.Segment{Blob: blob, Size: 50 << 20, Newest: c.Store.Now()}
		c.do(store.Command{Archive: &changelog.Archival{Into: &segment}})
	}
	c.maintain()
	if got := c.Store.View().Segments(); len(got) != 2 || got[0].Blob != "b" {
		t.Errorf("segments = %v", got)
	}
}

func TestNewRecordsWakeTheArchiver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		go controller.Run(t.Context(), nil, c.Controller())
		for i, add := range []func(){func() { c.audit("db", 1500) }, func() { c.refuse("shop", 384) }} {
			synctest.Wait()
			add()
			synctest.Wait()
			isPage := func(s *changelog.Segment) bool { return s.PageOf != "" }
			if got := len(slices.DeleteFunc(slices.Clone(c.Store.View().Segments()), isPage)); got != i+1 {
				t.Fatalf("got %d segments, want %d", got, i+1)
			}
		}
	})
}

func TestRollbackTargets(t *testing.T) {
	stack := swarm.StackRecord{
		Accepted: swarm.Rendered{Content: "now"}, Healthy: swarm.Rendered{Content: "healthy"},
		History: []swarm.Ended{
			{ID: 12, To: swarm.Rendered{Content: "broken"}, Phase: swarm.PhaseRolledBack},
			{ID: 11, To: swarm.Rendered{Content: "renamed"}, Phase: swarm.PhaseHealthy},
		},
	}
	for _, test := range []struct {
		rollout uint64
		content swarm.Digest
		outcome changelog.Outcome
		want    string
	}{
		{13, "now", changelog.Succeeded, "0 current"},
		{12, "broken", changelog.RolledBack, "0 undeployed"},
		{11, "original", changelog.Succeeded, "11 available"},
		{11, "", "", "11 available"},
		{0, "renamed", changelog.Succeeded, "11 available"},
		{0, "renamed", changelog.Waiting, "0 undeployed"},
		{2, "healthy", changelog.Succeeded, "0 available"},
		{1, "gone", changelog.Succeeded, "0 expired"},
	} {
		part := changelog.Part{Rollout: test.rollout}
		part.To.Content, part.State.Outcome = test.content, test.outcome
		if id, state := history.Target(stack, part); fmt.Sprint(id, " ", state) != test.want {
			t.Errorf("%+v: got %d %s", test, id, state)
		}
	}
}

func TestTheServingVersionIsCurrentAfterAFailedRollback(t *testing.T) {
	good, bad := swarm.Rendered{Content: "good"}, swarm.Rendered{Content: "bad"}
	for phase, want := range map[swarm.Phase]control.RollbackState{
		swarm.PhaseRolledBack: control.RollbackCurrent, swarm.PhasePaused: control.RollbackAvailable,
	} {
		stack := swarm.StackRecord{
			Accepted: bad, Healthy: good, Rollout: swarm.Rollout{ID: 3, To: bad, Phase: phase},
			Quarantine: []swarm.Quarantined{{Content: good.Content, Manual: true}, {Content: bad.Content}},
			History:    []swarm.Ended{{ID: 2, To: good, Phase: swarm.PhaseHealthy}, {ID: 1, To: bad, Phase: swarm.PhaseSuperseded}},
		}
		_, failed := history.Target(stack, changelog.Part{Rollout: 1})
		_, healthy := history.Target(stack, changelog.Part{Rollout: 2})
		if failed != control.RollbackUndeployed || healthy != want {
			t.Errorf("%s: the failed version is %s, and the healthy one is %s", phase, failed, healthy)
		}
	}
}

func TestChangesThatShareARolloutKeepTheirRevisionAndTime(t *testing.T) {
	first, last := swarm.Rendered{Revision: "main@sha1:a1", Subject: "first"}, swarm.Rendered{Revision: "main@sha1:b2", Subject: "revert"}
	shared := swarm.Ended{ID: 1, To: last, Phase: swarm.PhaseHealthy, Began: time.Unix(0, 0)}
	snap := status.Snapshot{Stacks: []swarm.StackRecord{{
		Name: "shop", Rollout: swarm.Rollout{Phase: swarm.PhaseHealthy}, History: []swarm.Ended{shared},
	}}}
	for i, to := range []swarm.Rendered{first, last} {
		change := &changelog.Change{Began: time.Unix(int64(i), 0), Parts: []*changelog.Part{{Key: "shop", To: to, Rollout: 1}}}
		got := history.Describe(snap, change).Stacks[0]
		if got.Revision != string(to.Revision) || got.Subject != to.Subject || !got.Began.Equal(change.Began) {
			t.Errorf("%s is listed as %+v", to.Subject, got)
		}
	}
}
