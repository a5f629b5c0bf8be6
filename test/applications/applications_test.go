//go:build applications

package applications

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	// detectionLimit is the time from a push until its mistake is rolled back or reported.
	detectionLimit = time.Minute

	goodReleases = 17 // per site, so more than 100 in all

	exitRolledBack = 2
)

func TestOnlyMistakesAreRolledBack(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	must(t, c.PushWebApplications(t.Context()))
	t.Run("wordpress-published", func(t *testing.T) {
		t.Parallel()
		s := &site{cluster: c, app: applications[0], stack: "wordpress-published", port: "8080"}
		s.edits = []edit{{"x-gitswarm:\n      http: {host: " + s.domain() + ", port: 80, redirect: false}", `ports: ["8080:80"]`}}
		s.setUp(t)
		for _, m := range []mistake{s.app.mistakes[0], {"target port", edit{"8080:80", "8080:81"}}} {
			t.Run("other/"+m.name, func(t *testing.T) { s.expectRollback(t, m.edit) })
		}
		t.Run("other/slow start", func(t *testing.T) {
			s.deploy(t, s.startingWith("sleep 40"))
			s.expectServes(t, 1)
		})
	})
	for _, app := range applications {
		for _, traffic := range []string{"quiet", "visited"} {
			s := &site{cluster: c, app: app, stack: app.name + "-" + traffic}
			t.Run(s.stack, func(t *testing.T) {
				t.Parallel()
				s.setUp(t)
				if traffic == "visited" {
					s.visit(t)
				}
				for _, m := range app.mistakes {
					if !t.Run("mistake/"+m.name, func(t *testing.T) { s.expectRollback(t, m.edit) }) {
						s.expectServes(t, 1) // the next one needs a site that works
					}
				}
				s.deployGoodReleases(t)
				switch s.stack {
				case "wordpress-quiet":
					t.Run("other/changed database", func(t *testing.T) {
						s.expectRollback(t, edit{"mariadb:debian\n", "mariadb:debian\n    command: mariadbd --port=3307\n"})
					})
					t.Run("other/outage during a release", s.expectNoBlameForOutage)
				case "wordpress-visited":
					t.Run("other/broken URL", s.expectNoProblemForOneClient)
					t.Run("other/outage", s.expectProblemForOutage)
				}
			})
		}
	}
}

// expectRollback pushes a mistake. It requests no page until --wait has ended.
func (s *site) expectRollback(t *testing.T, mistake edit) {
	commit, pushed := s.commit(t, mistake), time.Now()
	var output string
	var exit int
	var ended, reported time.Duration
	done := make(chan struct{})
	go func() {
		defer close(done)
		output, exit = s.wait(t, commit)
		ended = time.Since(pushed)
	}()
	for waiting := true; waiting; {
		select {
		case <-done:
			waiting = false
		case <-time.After(3 * time.Second):
			if reported == 0 && s.reportsMistake(t, pushed) {
				reported = time.Since(pushed)
			}
		}
	}
	lines := strings.Split(strings.TrimSpace(output), "\n")
	t.Logf("reported after %.0f s (0: never), --wait ended after %.0f s: %s", reported.Seconds(), ended.Seconds(), lines[len(lines)-1])
	if exit != exitRolledBack || strings.Contains(output, "elsewhere") {
		t.Errorf("--wait exited with %d, want the commit to be blamed and rolled back:\n%s", exit, output)
	}
	if ended > detectionLimit && (reported == 0 || reported > detectionLimit) {
		t.Errorf("the mistake was neither rolled back nor reported within %s:\n%s", detectionLimit, output)
	}
	s.expectServes(t, 1)
}

// reportsMistake reports whether status shows failing requests or a rollback. An application that never listens gets
// no requests, so only the rollback shows its mistake.
func (s *site) reportsMistake(t *testing.T, pushed time.Time) bool {
	page := s.status(t)
	failing := func(p status.Problem) bool { return s.isFailingRequests(p) && p.Since.After(pushed.Add(-time.Second)) }
	rollsBack := func(stack status.Stack) bool {
		return stack.Name == s.stack && stack.Rollout != nil && stack.Rollout.Phase == string(swarm.PhaseRollingBack)
	}
	return slices.ContainsFunc(page.Problems, failing) || slices.ContainsFunc(page.Stacks, rollsBack)
}

func withVariables(pairs ...string) edit {
	return edit{"    environment:\n", "    environment:\n      " + strings.Join(pairs, "\n      ") + "\n"}
}

func (s *site) startingWith(script string) edit {
	return edit{"    restart:", "    command: sh -c '" + script + "; exec " + s.app.command + "'\n    restart:"}
}

func (s *site) deployGoodReleases(t *testing.T) {
	if s.app.php {
		s.edits = append(s.edits, edit{"    volumes:\n", "    volumes:\n" +
			"      - ./faults.ini:/usr/local/etc/php/conf.d/faults.ini:ro\n      - ./faults.php:/usr/local/etc/php/faults.php:ro\n"})
	}
	for n := range goodReleases {
		release := withVariables(fmt.Sprint("RELEASE: r", n))
		run := func(kind string, attempts int, deploy func(*testing.T)) {
			t.Run(fmt.Sprintf("good/%d %s", n, kind), func(t *testing.T) {
				deploy(t)
				s.expectServes(t, attempts)
			})
		}
		with := func(e edit) func(*testing.T) { return func(t *testing.T) { s.deploy(t, release, e) } }
		switch {
		case n == 1:
			run("slow start", 1, with(s.startingWith("sleep 40")))
		case n == 3 && s.app.php:
			run("warm-up with 500", 1, with(withVariables("WARM_UP_SECONDS: 20", "WARM_UP_STATUS: 500")))
		case n == 5 && s.app.php:
			run("warm-up with 503", 1, with(withVariables("WARM_UP_SECONDS: 35", "WARM_UP_STATUS: 503")))
		case n == 7:
			run("changed database", 1, with(edit{"MARIADB_USER:", "TZ: UTC\n      MARIADB_USER:"}))
		case n >= 9 && n <= 11:
			run("scanner", 1, func(t *testing.T) {
				s.scan(t)
				s.deploy(t, release)
			})
		case n >= 12 && n <= 15 && s.app.php:
			run("background errors", 4, func(t *testing.T) {
				s.keepRequesting(t, 50*time.Millisecond, func(n int) (int, string) { return n % visitors, "/index.php?poll" })
				s.deploy(t, release, withVariables("FAIL_PERCENT: 2"))
			})
		default:
			run("plain", 1, func(t *testing.T) { s.deploy(t, release) })
		}
	}
}

// lockDatabase breaks WordPress without a commit, until the result is called.
func (s *site) lockDatabase(t *testing.T) (unlock func()) {
	alter := func(verb string) {
		s.run(t, "exec", s.stack+"/db", "--", "mariadb", "-e", "ALTER USER wordpress ACCOUNT "+verb)
	}
	alter("LOCK")
	return func() { alter("UNLOCK") }
}

func (s *site) awaitProblem(t *testing.T, want bool) (problem status.Problem) {
	t.Helper()
	must(t, lab.Poll(t.Context(), detectionLimit, fmt.Sprint("status lists failing requests: ", want), func() (found bool) {
		problem, found = s.failingRequests(t)
		return found == want
	}))
	return problem
}

func (s *site) expectNoBlameForOutage(t *testing.T) {
	commit := s.commit(t, s.startingWith("touch /tmp/new; sleep 15"))
	must(t, lab.Poll(t.Context(), 3*time.Minute, "the new container runs", func() bool {
		_, exit := s.node.Run(t.Context(), "exec", s.stack+"/web", "--", "test", "-e", "/tmp/new")
		return exit == 0
	}))
	unlock := s.lockDatabase(t)
	if output, exit := s.wait(t, commit); exit != exitRolledBack || !strings.Contains(output, "the cause is elsewhere") {
		t.Errorf("--wait exited with %d, want a rollback that blames something else:\n%s", exit, output)
	}
	if output, _ := s.node.Run(t.Context(), "status", s.stack); strings.Contains(strings.ReplaceAll(output, "not quarantined", ""), "quarantined") {
		t.Errorf("the commit is quarantined:\n%s", output)
	}
	unlock()
	s.awaitProblem(t, false)
	s.expectServes(t, 1)
}

func (s *site) expectNoProblemForOneClient(t *testing.T) {
	s.awaitProblem(t, false)
	const failures = 100 // 40 seconds of them
	statuses := s.scan(t)
	must(t, lab.Poll(t.Context(), 5*time.Minute, "the scanner has caused errors", func() bool {
		if p, found := s.failingRequests(t); found {
			t.Fatalf("one client raised a problem: %s", p.Text)
		}
		time.Sleep(time.Second) // saves CPU time
		return statuses()[http.StatusInternalServerError] >= failures
	}))
}

func (s *site) expectProblemForOutage(t *testing.T) {
	unlock := s.lockDatabase(t)
	p := s.awaitProblem(t, true)
	t.Logf("%s\n%s", p.Text, p.Command)
	for _, want := range []string{"% of requests fail", "This began at", "rollout of"} {
		if !strings.Contains(p.Text, want) {
			t.Errorf("the problem lacks %q: %s", want, p.Text)
		}
	}
	requests, exit := s.node.Shell(t.Context(), "/", p.Command, nil)
	if exit != 0 || !strings.Contains(requests, " 500 ") || strings.Contains(requests, "/ 200 ") {
		t.Errorf("%s does not show the failed requests alone:\n%s", p.Command, requests)
	}
	unlock()
	s.awaitProblem(t, false)
}
