package volumebackup

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/backuppolicy"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// liveAgents adds the operation "pack live" to agents.
type liveAgents struct {
	*agents
	size int64 // of every volume
}

func (a liveAgents) PackLive(ctx context.Context, node swarm.NodeID, _ swarm.VolumeID, to io.Writer) (swarm.Digest, error) {
	data := a.get(string(node))
	_, err := io.WriteString(to, data)
	return swarm.Digest("tree:" + data), errors.Join(err, a.enter(ctx, "pack live", node))
}

func (a liveAgents) HasFiles(_ context.Context, node swarm.NodeID, _ swarm.VolumeID) (bool, error) {
	return a.get(string(node)) != "", nil
}

func (a liveAgents) MeasureVolume(context.Context, swarm.NodeID, swarm.VolumeID) (size, free int64, err error) {
	return a.size, 1 << 40, nil
}

// Command prints the data under "gaps" for the check of a dump, which is the only command with redacted output.
func (a liveAgents) Command(ctx context.Context, request swarm.ExecRequest, input io.Reader, output io.Writer) error {
	if request.Whole {
		return a.agents.Command(ctx, request, input, output)
	}
	_, err := io.WriteString(output, a.get("gaps"))
	return err
}

// withoutKeys runs a test in a cluster whose service has no x-gitswarm.backup. The dump of a database is the operation "sh".
func withoutKeys(t *testing.T, image string, size int64, test func(*cluster)) {
	inCluster(t, archives(), func(c *cluster) {
		c.stepDown()
		c.Nodes = liveAgents{c.agents, size}
		c.deploy("shop", archives(), func(s *swarm.Service) {
			s.Backup, s.Task.Image, s.Task.Mounts[0].Target = nil, image, "/var/lib/mysql"
		})
		c.lead()
		test(c)
	})
}

func (c *cluster) count(kind swarm.BackupKind) int {
	return len(only(c.Backups(), func(b swarm.Backup) bool { return b.Kind == kind && b.Good() }))
}

func TestFilesAreBackedUpOnceTheyExistAndNothingStops(t *testing.T) {
	withoutKeys(t, "shop:1", 4, func(c *cluster) {
		c.set("n1", "")
		c.advance(time.Hour)
		c.wantBackups()
		c.set("n1", "uploads")
		release := c.block("pack live")
		c.advance(2 * time.Minute)
		c.want("draining", c.draining(), "")
		c.want("held", c.record("n1").Held, false)
		release()
		c.want("stored file", c.get("n2/"+c.lastBackup().ID), "uploads")
		for range 10 {
			c.skip(24 * time.Hour)
		}
		c.advance(scheduleInterval)
		c.want("daily backups", c.count(swarm.DefaultBackup), backuppolicy.Keep)
	})
}

func TestVolumeThatWasBackedUpOnDemandJoinsTheScheduleAtItsNextTime(t *testing.T) {
	inCluster(t, archives(), func(c *cluster) {
		earlier := c.backUp()
		c.stepDown()
		earlier.Kind = "" // as release 0.5.0 recorded it
		c.want("error", (&term{Controller: c.Controller}).put(c.Context(), earlier), nil)
		c.skip(7*24*time.Hour + time.Hour)
		c.Nodes = liveAgents{c.agents, 4}
		c.lead()
		c.skip(22 * time.Hour)
		c.want("daily backups before midnight", c.count(swarm.DefaultBackup), 0)
		c.skip(time.Hour)
		c.want("daily backups after midnight", c.count(swarm.DefaultBackup), 1)
	})
}

func TestDefaultDumpThatFailsIsReplacedByTheFiles(t *testing.T) {
	withoutKeys(t, "mariadb:11", 4, func(c *cluster) {
		c.advance(scheduleInterval)
		c.want("type", c.lastBackup().Type, swarm.MariaDB)
		c.fail("sh", errors.New("access denied"))
		c.skip(24 * time.Hour)
		b := c.lastBackup()
		c.want("a good live backup", b.Good() && b.Files && b.Live && b.Type == "", true)
		c.want("the warning has the cause", strings.Contains(b.Warning, "access denied"), true)
		c.want("draining", c.draining(), "")
	})
}

func TestIncompleteDumpIsMadeOnlyIfTheFilesCannotBeCopied(t *testing.T) {
	withoutKeys(t, "mariadb:11", 4, func(c *cluster) {
		c.set("gaps", "the dump omits database logs\n")
		c.advance(scheduleInterval)
		c.want("a good live backup", c.lastBackup().Good() && c.lastBackup().Live, true)
		c.fail("pack live", errInjected)
		c.skip(24 * time.Hour)
		c.want("a good dump", c.lastBackup().Good() && !c.lastBackup().Files, true)
	})
}

func TestLargeVolumeIsNotCopiedAndRarelyRetried(t *testing.T) {
	withoutKeys(t, "shop:1", backuppolicy.MaxLiveSize+1, func(c *cluster) {
		c.advance(time.Minute)
		failed := c.lastBackup()
		c.wantFailed(failed, "only volumes of up to")
		c.skip(liveBackoff / 2)
		c.want("last attempt", c.lastBackup().ID, failed.ID)
		c.want("snapshots", c.targetsOf("pack live"), "")
	})
}

func TestDefaultBackupGivesWay(t *testing.T) {
	for name, work := range map[string]func(*cluster){
		"a backup on request": func(c *cluster) {
			if _, err := c.Begin(c.Context(), "shop/data", "ana"); err != nil {
				c.Fatal(err)
			}
		},
		"a rollout": func(c *cluster) {
			c.decide("shop", swarm.Decision{Rollout: &swarm.Rollout{Phase: swarm.PhaseProgressing, Touched: c.Store.Now()}})
		},
		"a removal": func(c *cluster) {
			c.do(store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{{Name: "shop", Removed: true}}}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			withoutKeys(t, "mariadb:11", 4, func(c *cluster) {
				c.block("sh")
				c.advance(scheduleInterval + time.Second)
				work(c)
				c.advance(restorePollInterval)
				c.wantFailed(c.Backups()[0], "gave way to "+name)
			})
		})
	}
}

func TestDefaultBackupsLeaveMostOfTheDiskFree(t *testing.T) {
	withoutKeys(t, "shop:1", 4, func(c *cluster) {
		c.space.Store(swarm.NodeID("n1"), 0)
		c.space.Store(swarm.NodeID("n2"), 30) // the share of three backups of 4 bytes
		c.advance(time.Minute)
		for range 3 {
			c.skip(24 * time.Hour)
		}
		c.want("failure", c.lastBackup().Failure, swarm.BackupNoSpace)
		c.advance(failureBackoff + scheduleInterval)
		c.want("the next one fits", c.lastBackup().Good(), true)
		c.want("backups", c.count(swarm.DefaultBackup), 2)
	})
}

func TestEachKindOfBackupHasItsOwnRetention(t *testing.T) {
	inCluster(t, withSchedule(dumps(), "@daily", 2), func(c *cluster) {
		c.advance(scheduleInterval)
		for range keepRecoveryPoints.Keep + 2 {
			c.backUp()
			if _, err := c.BeginRecoveryPoint(c.Context(), "shop/data", "migration"); err != nil {
				t.Fatal(err)
			}
			c.advance(scheduleInterval)
		}
		c.want("scheduled", c.count(""), 1)
		c.want("manual", c.count(swarm.ManualBackup), 2)
		c.want("recovery points", c.count(swarm.RecoveryPoint), keepRecoveryPoints.Keep)
	})
}

func TestDefaultRetentionSparesWhatUsersMade(t *testing.T) {
	withoutKeys(t, "mariadb:11", 4, func(c *cluster) {
		for day := range backuppolicy.Keep + 1 {
			c.seed(swarm.NewBackupID(c.Store.Now().AddDate(0, 0, -day-1)))
		}
		for range keepManual.Keep + 1 {
			c.backUp()
		}
		c.advance(scheduleInterval)
		c.want("of a removed schedule", c.count(""), backuppolicy.Keep+1)
		c.want("manual", c.count(swarm.ManualBackup), keepManual.Keep)
	})
}

func TestRecoveryPointNeedsNoServerAndStopsNothing(t *testing.T) {
	withoutKeys(t, "mariadb:11", 4, func(c *cluster) {
		c.stopTasks()
		c.startTask("n1", func(task *swarm.Task) { task.Status = swarm.TaskStatus{State: swarm.TaskStarting} })
		if _, err := c.BeginRecoveryPoint(c.Context(), "shop/data", "migration"); err != nil {
			t.Fatal(err)
		}
		c.advance(time.Second)
		c.want("recovery points", c.count(swarm.RecoveryPoint), 1)
		c.want("draining", c.draining(), "")
	})
}

func TestDefaultBackupsOfADeletedVolumeExpire(t *testing.T) {
	inCluster(t, dumps(), func(c *cluster) {
		for id, kind := range map[string]swarm.BackupKind{"1": swarm.DefaultBackup, "2": swarm.ManualBackup, "3": swarm.RecoveryPoint} {
			c.seed(id, func(b *swarm.Backup) { b.Volume, b.Service, b.Kind = "gone/data", "gone/db", kind })
		}
		c.skip(leftBehindFor - time.Hour)
		c.want("backups", len(c.Store.View().BackupsOf("gone/data")), 3)
		c.skip(time.Hour)
		left := c.Store.View().BackupsOf("gone/data")
		c.want("only the manual one is left", len(left) == 1 && left[0].ID == "2", true)
	})
}

func TestCommandWithoutScheduleRunsDaily(t *testing.T) {
	inCluster(t, withSchedule(dumps(), "", 0), func(c *cluster) {
		c.advance(scheduleInterval)
		c.skip(24 * time.Hour)
		c.want("scheduled backups", c.count(""), 2)
	})
}

func TestBlockedDefaultBackupIsRecordedOnce(t *testing.T) {
	withoutKeys(t, "mariadb:11", 4, func(c *cluster) {
		c.reportVolume(liveStamp)
		c.stopTasks()
		c.startTask("n1", func(task *swarm.Task) { task.Status = swarm.TaskStatus{State: swarm.TaskStarting} })
		c.advance(maxPostponement + time.Minute)
		missed := c.lastBackup()
		c.wantFailed(missed, "must be healthy")
		c.advance(time.Hour)
		c.want("last record", c.lastBackup().ID, missed.ID)
	})
}
