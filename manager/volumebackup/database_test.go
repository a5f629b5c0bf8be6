package volumebackup

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/swarm"
)

// deployDatabase makes shop/db a MariaDB server with a password, and records the rollout in the history.
func (c restorable) deployDatabase(password string) {
	changes := []func(*swarm.Service){func(s *swarm.Service) {
		s.Replicas, s.Task.Image, s.Task.Env = 1, "mariadb:11", map[string]string{"MARIADB_ROOT_PASSWORD": password}
		s.Task.Mounts[0].Target, s.Image.Volumes = "/var/lib/mysql", []string{"/var/lib/mysql"}
	}}
	record, _ := c.Store.View().Stack("shop")
	for range len(record.History) + 1 { // the number of changes makes the revision unique
		changes = append(changes, func(*swarm.Service) {})
	}
	revision := c.deploy("shop", archives(), changes...)
	c.decide("shop", swarm.Decision{Ended: &swarm.Ended{To: revision, Phase: swarm.PhaseHealthy, Over: c.Store.Now()}})
	c.advance(time.Minute)
}

func TestUndoIsStagedOnlyIfThePasswordMayHaveChanged(t *testing.T) {
	for password, staged := range map[string]bool{"old": false, "new": true} {
		inRestorable(t, archives(), func(c restorable) {
			c.deployDatabase("old")
			c.setAside("n1", swarm.AsideCopy{ID: "aside", Reason: swarm.AsideReplaced, Stamp: deletedStamp, Since: c.Store.Now()})
			c.advance(time.Minute)
			c.deployDatabase(password)

			plan, err := c.PlanRestore(c.Context(), control.RestoreRequest{Volume: "shop/data", Copy: "aside"})
			c.want("error", err, nil)
			c.want("a restore is staged", plan.Restore.Staging.Undo == "", staged)
			plan, err = c.PlanRestore(c.Context(), control.RestoreRequest{Volume: "shop/data", Copy: "aside", SkipVerify: true})
			c.want("error", err, nil)
			c.want("copy that --skip-verify renames", plan.Restore.Staging.Undo, "aside")

			r, err := c.undo("")
			c.want("error", err, nil)
			c.want("an undo is staged", r.Staging.Undo == "", staged)
			c.advance(time.Minute)
			c.wantPhase(swarm.RestoreDone, "")
			c.want("volume", c.get("n1"), "aside")
		})
	}
}

// withoutDatabase finds the files of a database in the volume, but not in a staged copy.
type withoutDatabase struct{ *stagingNodes }

func (n withoutDatabase) Command(_ context.Context, request swarm.ExecRequest, _ io.Reader, output io.Writer) (err error) {
	if task, _ := n.c.Store.View().Task(request.Task); !task.ForRestore() {
		_, err = io.WriteString(output, "999:999\n")
	}
	return err
}

func TestOtherFilesDoNotReplaceADatabase(t *testing.T) {
	inRestorable(t, archives(), func(c restorable) {
		c.deployDatabase("old")
		c.seed("2", asArchive, func(b *swarm.Backup) { b.Volume, b.Service = "shop/uploads", "shop/web" })
		c.stepDown()
		c.Nodes = withoutDatabase{c.nodes}
		c.lead()
		c.beginRestore(control.RestoreRequest{From: "shop/uploads"})
		c.advance(time.Minute)
		c.wantUnchanged("so shop/db would start empty")
	})
}

func TestOtherFilesDoNotReplaceADatabaseThatIsNotRunning(t *testing.T) {
	inRestorable(t, archives(), func(c restorable) {
		c.deployDatabase("old")
		c.seed("2", asArchive, func(b *swarm.Backup) { b.Volume, b.Service = "shop/uploads", "shop/web" })
		c.stepDown()
		c.Nodes = withoutDatabase{c.nodes}
		c.lead()
		c.stopTasks()
		c.beginRestore(control.RestoreRequest{From: "shop/uploads"})
		c.advance(time.Minute)
		c.wantPhase(swarm.RestoreFailed, "so shop/db would start empty")
	})
}

func TestUndoForADatabaseThatIsNotRunningKeepsAChangedPassword(t *testing.T) {
	for password, staged := range map[string]bool{"old": false, "new": true} {
		inRestorable(t, archives(), func(c restorable) {
			c.deployDatabase("old")
			c.setAside("n1", swarm.AsideCopy{ID: "aside", Reason: swarm.AsideReplaced, Stamp: deletedStamp, Since: c.Store.Now()})
			c.advance(time.Minute)
			c.deployDatabase(password)
			c.stopTasks()

			r, err := c.undo("")
			c.want("error", err, nil)
			c.want("an undo is staged", r.Staging.Undo == "", staged)
		})
	}
}
