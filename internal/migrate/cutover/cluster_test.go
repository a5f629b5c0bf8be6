package cutover

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/status"
)

func TestFetchVolumeRetriesUntilStaleCopyIsRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls, errText := 0, "node w1 is still removing an earlier shop/data; try again in a moment"
		m := &migration{timeout: time.Minute, run: func(context.Context, ...string) (string, error) {
			if calls++; calls == 3 {
				return "", nil
			}
			return "", errors.New(errText)
		}}
		if err := m.fetchVolume(t.Context(), "shop/data"); err != nil || calls != 3 {
			t.Errorf("got %d calls and error %v, want 3 calls and no error", calls, err)
		}
		calls, errText = 0, "no room"
		if err := m.fetchVolume(t.Context(), "shop/data"); err == nil || calls != 1 {
			t.Errorf("got %d calls and error %v, want 1 call and a permanent error", calls, err)
		}
	})
}

// The errors are those of released managers, which a newer CLI must still understand.
func TestApplyRetriesAfterConflictAndApprovesPlan(t *testing.T) {
	failures := []error{
		errors.New("apply: the stack was changed meanwhile (look at it with gitswarm status, and apply again)"),
		errors.New("nothing was applied: shop: it removes a volume; run the same command with --approve p-3f2c91ab"),
		nil,
	}
	var calls []string
	m := &migration{stack: "shop", run: func(_ context.Context, args ...string) (string, error) {
		calls = append(calls, strings.Join(args, " "))
		return "", failures[len(calls)-1]
	}}
	if err := m.apply(t.Context(), "stacks"); err != nil {
		t.Fatal(err)
	}
	if len(calls) != 3 || calls[1] != calls[0] || calls[2] != calls[0]+" --approve p-3f2c91ab" {
		t.Errorf("got calls %q, want an apply, a retry and an approval", calls)
	}
}

// TestTasksListsOnlyLiveTasks covers cron jobs, whose last task stays in `gitswarm ps` until the
// next run.
func TestTasksListsOnlyLiveTasks(t *testing.T) {
	m := &migration{stack: "shop", run: func(context.Context, ...string) (string, error) {
		return `[{"id": "shop/dump.1", "state": "complete"}, {"id": "shop/db.1", "state": "healthy"}, {"id": "blog/web.1", "state": "healthy"}]`, nil
	}}
	if running, err := m.tasks(t.Context()); err != nil || namesOf(running) != "shop/db.1" {
		t.Errorf("got tasks %s, want shop/db.1 (err: %v)", namesOf(running), err)
	}
}

func TestInvalidStackNameIsRejected(t *testing.T) {
	for _, name := range []string{"", "Shop", "shop.example", "../shop"} {
		m := migration{stack: name, dataDir: t.TempDir()}
		checkError(t, m.open(t.Context(), nil, false), "must be migrated manually")
	}
}

func TestWarnsAboutNodesOutsideCluster(t *testing.T) {
	var out strings.Builder
	m := &migration{out: &out, ingressNodes: map[string]string{"10.0.0.1": "old", "10.0.0.12": "one", "10.0.0.13": "two", "fd00::1": "three"}}
	m.warnNonMembers([]status.Node{{Hostname: "a", Address: "10.0.0.12:2378"}, {Hostname: "b", Address: "10.0.0.13"}, {Hostname: "c", Address: "[fd00::1]:2378"}})
	if !strings.HasSuffix(out.String(), "ports: old\n") {
		t.Errorf("got output %q, want only node old listed", &out)
	}
}

func TestCauseDoesNotDependOnTheMessage(t *testing.T) {
	unapproved := &failure.Failure{Code: control.CodeNotApproved, Detail: "--approve p-00"}
	if err := json.Unmarshal([]byte(`[{"location": "query.approve", "value": "p-12"}]`), &unapproved.Errors); err != nil {
		t.Fatal(err)
	}
	for err, want := range map[error]cause{
		&cli.ExitError{Code: 6, Err: unapproved}:                                    {control.CodeNotApproved, "p-12"},
		&cli.AttachError{Err: errors.New("reworded")}:                               {code: control.CodeExec},
		&failure.Failure{Code: control.CodeNotApplied, Detail: "changed meanwhile"}: {code: control.CodeNotApplied},
	} {
		if got := causeOf(&RunError{Err: err}); got != want {
			t.Errorf("causeOf(%q) = %v, want %v", err, got, want)
		}
	}
}
