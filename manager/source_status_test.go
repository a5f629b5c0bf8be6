package manager

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Commit c was pushed right after b, so b was never fetched and is known only as c's parent.
func TestSourceRecordsOvertakenCommits(t *testing.T) {
	var status swarm.SourceStatus
	read := func(id string, parents ...string) {
		c := &commit{proposal: proposal{revision: swarm.NewRevision("main", id)}, parents: parents}
		status.Overtaken = c.overtaken(status)
		status.Head = c.revision
	}
	past := func(id string) bool { return slices.Contains(status.Overtaken, swarm.NewRevision("main", id)) }

	read("a")
	read("c", "b")
	read("c", "b") // the same commit is processed again
	if !past("a") || !past("b") || past("c") || len(status.Overtaken) != 2 {
		t.Errorf("after a and c, Overtaken = %v, want a and b", status.Overtaken)
	}
	if read("a"); past("a") || !past("c") {
		t.Errorf("after a reset to a, Overtaken = %v, want c but not a", status.Overtaken)
	}
	for i := range 100 {
		read(fmt.Sprint(i))
	}
	if len(status.Overtaken) != 20 || !past("98") || past("1") {
		t.Errorf("after 100 more commits, Overtaken = %v, want the last 20", status.Overtaken)
	}
}

// The commits are pushed together, so only the last one is fetched.
func TestWentPastFindsSkippedCommit(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("1", "")})
	s.healthy("shop")
	s.git(s.repo, "checkout", "-q", "-b", "next")
	s.push(map[string]string{"shop/compose.yaml": web("1", "    hostname: one\n")})
	s.push(map[string]string{"shop/compose.yaml": web("1", "    hostname: two\n")})
	s.push(map[string]string{"shop/compose.yaml": web("1", "    hostname: three\n")})
	s.git(s.repo, "branch", "-f", "main", "next")
	s.synced()

	commit := func(name string) string {
		id, err := exec.Command("git", "-C", s.repo, "rev-parse", name).Output()
		must(t, err)
		return strings.TrimSpace(string(id))
	}
	for name, want := range map[string]bool{"main~2": true, "main": false} {
		found, err := s.manager.WentPast(t.Context(), s.source, func(r swarm.Revision) bool { return r.Commit() == commit(name) })
		if err != nil || found != want {
			t.Errorf("WentPast(%s) = %v, %v", name, found, err)
		}
	}
}

func TestSourceRecordsCommitsWithInvalidListing(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("1", "")})
	s.healthy("shop")
	status := func(v *store.View) swarm.SourceStatus { source, _ := v.Source(s.source); return source.Status }

	s.push(map[string]string{"gitswarm.yaml": "enviroments: {}\n"})
	s.until("the commit is rejected", func(v *store.View) bool {
		return len(status(v).Refused) == 1 && strings.Contains(status(v).RefusedReason, "enviroments")
	})
	s.push(map[string]string{"gitswarm.yaml": "environments: {production: {stacks: [{path: shop}]}}\n"})
	s.until("the fix is accepted", func(v *store.View) bool { return len(status(v).Refused) == 1 && status(v).RefusedReason == "" })
}

func TestWaitingStackKeepsItsRevision(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("missing", "")})
	s.until("shop waits for its image", func(v *store.View) bool { record, _ := v.Stack("shop"); return record.Problem != nil })
	changedBy := s.record("shop").Head.Revision
	s.push(map[string]string{"blog/compose.yaml": web("1", "")})
	if blog, shop := s.healthy("blog").Head.Revision, s.record("shop").Head.Revision; shop != changedBy {
		t.Errorf("shop is at %s, want %s: commit %s did not change it", shop, changedBy, blog)
	}
}
