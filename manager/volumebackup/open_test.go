package volumebackup

import (
	"context"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/swarm"
)

func (c restorable) open() control.ScratchCopy {
	c.Helper()
	opened, err := c.OpenCopy(c.Context(), control.RestoreRequest{Volume: "shop/data"}, "ana")
	if err != nil {
		c.Fatal(err)
	}
	return opened
}

func (c restorable) awaitOpen(opened control.ScratchCopy) (swarm.ExecRequest, error) {
	return opened.Await(c.Context(), []string{"ls"}, func(string) {})
}

func (c restorable) wantNothingOpen() {
	c.Helper()
	c.want("records", len(c.Restores()), 0)
	c.want("staged copy", c.get(stagedKey("n1")), "")
	c.want("volume", c.get("n1"), "rows")
	c.want("serving", c.serving(), "n1")
}

func TestOpenCopyRunsBesideBackupsAndDrillsUntilItIsRemoved(t *testing.T) {
	inRestorable(t, verified(dumps()), func(c restorable) {
		opened := c.open()
		request, err := c.awaitOpen(opened)
		c.want("error", err, nil)
		c.advance(time.Hour)
		c.want("backup is good", c.backUp().Good(), true)
		_, err = c.Verify(c.Context(), "shop/data", "", "ana")
		c.want("error of a drill", err, nil)
		c.advance(time.Minute)
		task, _ := c.Store.View().Task(request.Task)
		c.want("state of the copy's task", task.Status.State, swarm.TaskHealthy)

		c.want("error", opened.Remove(c.Context()), nil)
		c.wantNothingOpen()
		c.want("drill results", c.drillResults(), "-P")
	})
}

func TestOpenCopyOfFilesDoesNotStartTheApplication(t *testing.T) {
	inRestorable(t, archives(), func(c restorable) {
		_, err := c.awaitOpen(c.open())
		c.want("error", err, nil)
		c.want("tasks", c.targetsOf("start"), "idle")
	})
}

func TestOpenCopyIsRemovedIfItsClientLeavesDuringTheLoad(t *testing.T) {
	inRestorable(t, dumps(), func(c restorable) {
		c.block("pull")
		opened := c.open()
		c.advance(time.Minute)
		gone, leave := context.WithCancel(c.Context())
		leave()
		c.want("error", opened.Remove(gone), nil)
		c.advance(time.Minute)
		c.wantNothingOpen()
	})
}

func TestOpenCopyReportsItsFailureWithoutBlamingTheBackup(t *testing.T) {
	inRestorable(t, dumps(), func(c restorable) {
		c.fail("crash", errInjected)
		_, err := c.awaitOpen(c.open())
		c.wantError(err, "the service did not start on the copy")
		c.advance(time.Minute)
		c.wantNothingOpen()
		c.want("drill results", c.drillResults(), "-")
	})
}

func TestNewLeaderRemovesOpenCopies(t *testing.T) {
	inRestorable(t, dumps(), func(c restorable) {
		opened := c.open()
		_, err := c.awaitOpen(opened)
		c.want("error", err, nil)
		c.stepDown()
		c.wantError(opened.Remove(c.Context()), "leader change")
		c.lead()
		c.advance(time.Minute)
		c.wantNothingOpen()
	})
}
