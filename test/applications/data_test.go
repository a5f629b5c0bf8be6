//go:build applications

package applications

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/seaweed"
	"github.com/gitswarm/gitswarm/manager/status"
)

const (
	// maxLostWrites is how much of PostgreSQL's last writes a lost disk may take.
	maxLostWrites = 10 * time.Second

	dataVolumes = 5 // of all dataApplications

	// waitTimeout limits each wait for the cluster.
	waitTimeout = 5 * time.Minute
)

// dataSite is a site with the texts that it has acknowledged.
type dataSite struct {
	*site
	dataApplication
	stored map[string][]string // paths by text
}

// The Compose files have no x-gitswarm key, and the only preparation is `backup target add`.
func TestDataSurvivesByFollowingStatus(t *testing.T) {
	bucket := seaweed.StartForTest(t)
	c := newCluster(t, 2)
	must(t, c.PushWebApplications(t.Context()))
	must(t, c.PushSoftware(t.Context(), "postgres"))
	worker := c.Hosts[1]

	var sites []*dataSite
	for _, app := range dataApplications {
		s := &site{cluster: c, app: application{name: app.name}, stack: app.name, port: app.port}
		sites = append(sites, &dataSite{s, app, map[string][]string{}})
	}
	forEach := func(stage string, f func(*dataSite, *testing.T)) {
		if !t.Run(stage, func(t *testing.T) {
			for _, s := range sites {
				t.Run(s.stack, func(t *testing.T) { t.Parallel(); f(s, t) })
			}
		}) {
			t.FailNow()
		}
	}

	c.run(t, "node", "pause", c.node.Name) // puts all data on the worker
	forEach("installation", func(s *dataSite, t *testing.T) {
		s.deploy(t)
		s.awaitFrontPage(t)
		s.install(s.site, t)
		s.write(t, "written before the bucket")
	})
	c.run(t, "node", "activate", c.node.Name)
	c.addBackupTarget(t, bucket)
	c.awaitStatus(t, "all volumes have a backup in the bucket", func(page status.Status) bool {
		lacksBackup := func(p status.Protection) bool { return p.Offsite == nil }
		return len(page.Problems) == 0 && len(page.Protected()) == dataVolumes && !slices.ContainsFunc(page.Protected(), lacksBackup)
	})

	forEach("migration", func(s *dataSite, t *testing.T) {
		s.write(t, "written before the migration")
		step := fmt.Sprintf("    pre_start:\n      - command: [sh, -c, %q]\n        per_replica: %t\n    restart:", s.migration, s.perReplica)
		output, exit := s.wait(t, s.commit(t, edit{"    restart:", step}))
		t.Log(output)
		if exit != exitRolledBack || len(s.missing(t)) == 0 {
			t.Fatalf("--wait exited with %d, want a rollback after the migration has destroyed data", exit)
		}
		if strings.Contains(output, "not quarantined") {
			t.Error("the migration would run again on the restored data")
		}
		s.followStatus(t)
		s.deploy(t) // reverts the commit
	})
	c.awaitStatus(t, "the continuous backup has resumed", func(page status.Status) bool {
		uploads := func(p status.Protection) bool { return p.Window != nil && p.Window.Ending == "" }
		return len(page.Problems) == 0 && slices.ContainsFunc(page.Protected(), uploads)
	})

	wiki := sites[0]
	stopEditing := wiki.keepEditing(t)
	lost := time.Now()
	must(t, worker.Wipe())
	edits := stopEditing()
	forEach("lost disk", (*dataSite).followStatus)
	wiki.expectFewLostEdits(t, edits, lost)
	forEach("new writes", func(s *dataSite, t *testing.T) { s.write(t, "written after the recovery") })
}

func (c *cluster) addBackupTarget(t *testing.T, bucket *seaweed.Server) {
	address, stop, err := c.Forward(strings.TrimPrefix(bucket.Endpoint, "http://"))
	must(t, err)
	t.Cleanup(stop)
	command := fmt.Sprintf("%s gitswarm backup target add offsite s3://%s/production --endpoint http://%s",
		strings.Join(bucket.Env(), " "), seaweed.Bucket, address)
	c.shell(t, command)
}

func (c *cluster) shell(t *testing.T, command string) {
	t.Helper()
	output, exit := c.node.Shell(t.Context(), "/", command, nil)
	t.Logf("$ %s\n%s", command, output)
	if exit != 0 {
		t.Fatalf("exit code %d", exit)
	}
}

func (c *cluster) awaitStatus(t *testing.T, claim string, holds func(status.Status) bool) {
	t.Helper()
	err := lab.Poll(t.Context(), waitTimeout, claim, func() bool {
		time.Sleep(time.Second) // saves CPU time
		return holds(c.status(t))
	})
	if err != nil {
		page, _ := c.node.Run(t.Context(), "status")
		t.Fatalf("%v\n%s", err, page)
	}
}

func (s *dataSite) write(t *testing.T, text string) {
	t.Helper()
	s.stored[text] = s.store(s.site, t, text)
	s.expectAllTexts(t)
}

// missing describes the acknowledged texts that a visitor does not get.
func (s *dataSite) missing(t *testing.T) (missing []string) {
	for text, paths := range s.stored {
		for _, path := range paths {
			if code, body := s.get(t.Context(), 0, path); code != http.StatusOK || !strings.Contains(body, text) {
				missing = append(missing, fmt.Sprintf("%s (status %d) lacks %q", path, code, text))
			}
		}
	}
	return missing
}

func (s *dataSite) expectAllTexts(t *testing.T) {
	t.Helper()
	if missing := s.missing(t); len(missing) > 0 {
		t.Fatal(strings.Join(missing, "\n"))
	}
}

// followStatus runs the restores that status suggests. The site must then have all its texts.
func (s *dataSite) followStatus(t *testing.T) {
	s.runSuggestedRestores(t)
	s.awaitFrontPage(t)
	s.expectAllTexts(t)
}

// runSuggestedRestores waits until status suggests a restore for the stack, and runs such commands until it suggests
// no more.
func (s *site) runSuggestedRestores(t *testing.T) {
	s.awaitStatus(t, "status suggests a restore", func(page status.Status) bool { return s.suggestedRestore(page) != "" })
	var done []string
	for command := s.suggestedRestore(s.status(t)); command != ""; command = s.suggestedRestore(s.status(t)) {
		page, _ := s.node.Run(t.Context(), "status")
		t.Logf("$ gitswarm status\n%s", page)
		if !strings.Contains(page, command) || slices.Contains(done, command) {
			t.Fatalf("status does not print %q, or still prints it after it has run", command)
		}
		s.shell(t, command)
		done = append(done, command)
	}
}

// suggestedRestore returns the first command that status offers to get the stack's data back.
func (s *site) suggestedRestore(page status.Status) string {
	for _, p := range page.Problems {
		commands := []string{p.Command}
		if p.Advice != nil {
			for _, option := range p.Advice.Options {
				commands = append(commands, option.Command)
			}
		}
		for _, command := range commands {
			if strings.HasPrefix(command, "gitswarm volume restore "+s.stack) {
				return command
			}
		}
	}
	return ""
}

// keepEditing appends numbered lines to a page of the wiki, and returns once it has done so for longer than
// maxLostWrites. The result stops it, and returns when each line was acknowledged.
func (s *dataSite) keepEditing(t *testing.T) (stop func() []time.Time) {
	var acknowledged []time.Time
	next := func(ctx context.Context) error {
		_, err := s.appendToWiki(ctx, "Log", fmt.Sprintf("[edit %d]", len(acknowledged)))
		if err == nil {
			acknowledged = append(acknowledged, time.Now())
		}
		return err
	}
	for begin := time.Now(); time.Since(begin) < 3*maxLostWrites; {
		must(t, next(t.Context()))
	}
	ctx, cancel := context.WithCancel(t.Context())
	var editor sync.WaitGroup
	editor.Go(func() {
		for next(ctx) == nil {
		}
	})
	return func() []time.Time {
		cancel()
		editor.Wait()
		return acknowledged
	}
}

func (s *dataSite) expectFewLostEdits(t *testing.T, acknowledged []time.Time, crash time.Time) {
	_, page := s.get(t.Context(), 0, "/index.php?action=raw&title=Log")
	kept := 0
	for kept < len(acknowledged) && strings.Contains(page, fmt.Sprintf("[edit %d]", kept)) {
		kept++
	}
	if kept == 0 {
		t.Fatalf("all %d edits are lost: %.500s", len(acknowledged), page)
	}
	age := crash.Sub(acknowledged[kept-1])
	t.Logf("PostgreSQL lost %d of %d edits; the last one that it kept is from %.1f s before the loss of the disk",
		len(acknowledged)-kept, len(acknowledged), age.Seconds())
	if age > maxLostWrites {
		t.Errorf("PostgreSQL lost more than %s of writes", maxLostWrites)
	}
}
