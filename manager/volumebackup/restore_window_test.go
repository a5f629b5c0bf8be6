package volumebackup

import (
	"cmp"
	"context"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// windowed has backup "1" from the start, and an open window from 1 h to 2 h after it. It is now 3 h after it.
// No leader runs, because the target has no bucket; package dbdump tests the recovery itself.
type windowed struct {
	restorable
	leader *term
	start  time.Time
}

const testWindow = "window-1"

func inWindowed(t *testing.T, test func(windowed)) {
	inRestorable(t, swarm.BackupPolicy{Volume: "data", Type: swarm.Postgres}, func(r restorable) {
		r.stepDown()
		c := windowed{r, &term{Controller: r.Controller, contents: r.loadStack, users: liveTasks}, r.Store.Now()}
		c.do(store.Command{DropBackup: new(c.Backups()[0])})
		c.seed("1", func(b *swarm.Backup) { b.Type, b.Stamp = swarm.Postgres, liveStamp })
		c.skip(3 * time.Hour)
		c.do(store.Command{PutBackupTarget: &swarm.BackupTarget{Name: "s3"}})
		c.do(store.Command{PutWindow: &continuous.Window{
			Volume: "shop/data", ID: testWindow, Target: "s3", Stamp: liveStamp, Server: continuous.Server{Major: "15"},
			Bases:    []continuous.Base{{ID: "a", End: continuous.Mark{LSN: 1, Time: c.start.Add(time.Hour)}}},
			Uploaded: continuous.Mark{LSN: 2, Time: c.start.Add(2 * time.Hour)},
			Skews:    []continuous.Skew{{Ahead: time.Minute}},
		}})
		test(c)
	})
}

func (c windowed) after(minutes int) time.Time {
	return c.start.Add(time.Duration(minutes) * time.Minute)
}

func (c windowed) plan(request control.RestoreRequest) (restoreJob, error) {
	request.Volume = "shop/data"
	return c.leader.planFrom(c.Context(), c.Store.View(), request, copiesOf(c.Store.View(), request.Volume))
}

func TestRestoreChoosesTheCopyForItsPoint(t *testing.T) {
	inWindowed(t, func(c windowed) {
		at := func(minutes int) control.Point { return control.Point{Time: c.after(minutes)} }
		before := func(minutes int) control.Point { return control.Point{Time: c.after(minutes), BeforeChange: true} }
		for name, tt := range map[string]struct {
			request control.RestoreRequest
			minutes int // of Staging.At; 0 means backup 1
			problem string
		}{
			"time":                    {request: control.RestoreRequest{Point: at(90)}, minutes: 90},
			"change, with skew":       {request: control.RestoreRequest{Point: before(90)}, minutes: 91},
			"ID":                      {request: control.RestoreRequest{Backup: testWindow}, minutes: 120},
			"ID and time":             {request: control.RestoreRequest{Copy: testWindow, Point: at(70)}, minutes: 70},
			"change before window":    {request: control.RestoreRequest{Point: before(30)}},
			"backup of a plan":        {request: control.RestoreRequest{Backup: "1", Point: before(30)}},
			"time before window":      {request: control.RestoreRequest{Point: at(30)}, problem: "no recovery window covers"},
			"change after window":     {request: control.RestoreRequest{Point: before(150)}, problem: "--at " + formatPoint(c.after(120))},
			"ID and a time beyond it": {request: control.RestoreRequest{Copy: testWindow, Point: at(150)}, problem: "covers only"},
			"backup and time":         {request: control.RestoreRequest{Backup: "1", Point: at(90)}, problem: "is no recovery window"},
			"unknown ID":              {request: control.RestoreRequest{Copy: "window-2"}, problem: "no recovery window has the ID"},
		} {
			switch job, err := c.plan(tt.request); {
			case tt.problem != "":
				c.wantError(err, tt.problem)
			case err != nil:
				c.Errorf("%s: %v", name, err)
			case tt.minutes == 0:
				c.want(name, job.Backup+job.Staging.Window, "1")
			default:
				c.want(name, job.Staging.Window+job.Backup, testWindow)
				c.want(name, job.Staging.At.Sub(c.start), time.Duration(tt.minutes)*time.Minute)
			}
		}
		c.wantError(c.awaitUpload(c.Context(), "shop/data", at(200)), "in the future")
		c.deploy("shop", swarm.BackupPolicy{Volume: "data", Type: swarm.Postgres}, func(s *swarm.Service) { s.Replicas = 1 },
			func(s *swarm.Service) { s.Image.Major = "18" })
		_, err := c.plan(control.RestoreRequest{Point: at(90)})
		c.wantError(err, "is of PostgreSQL 15")
	})
}

func TestStackRestoreSaysWhichVolumeGetsAnOlderBackup(t *testing.T) {
	inWindowed(t, func(c windowed) {
		lists := map[swarm.VolumeID]copies.List{"shop/data": copiesOf(c.Store.View(), "shop/data")}
		plan := func(minutes int) setPlan {
			request := control.StackRestoreRequest{Stack: "shop", Point: control.Point{Time: c.after(minutes)}}
			p, err := c.leader.planRestoreSet(c.Context(), c.Store.View(), request, lists)
			if err != nil {
				c.Fatal(err)
			}
			return p
		}
		covered, earlier := plan(90), plan(30)
		c.want("time", covered.jobs[0].Staging.At, c.after(90))
		c.want("time in the result", *covered.Volumes[0].Taken, c.after(90))
		c.want("notes", len(covered.Notes), 0)
		c.want("copy", earlier.Volumes[0].Copy, "1")
		c.want("note", earlier.Notes[0], "shop/data has no continuous backup of that time, so it gets backup 1, which is 30m0s older")
	})
}

func TestStackRestoreAdoptsAnotherStacksDatabaseThatHasDependencies(t *testing.T) {
	inWindowed(t, func(c windowed) {
		c.deploy("shop", swarm.BackupPolicy{Volume: "data", Type: swarm.Postgres}, func(s *swarm.Service) {
			s.Replicas, s.DependsOn = 1, []swarm.Dependency{{Service: "web"}}
		})
		w, _ := c.Store.View().Window("shop/data", testWindow)
		w.Volume, w.Version = "live/data", 0
		c.do(store.Command{PutWindow: &w})
		skipsAdoption := func(from swarm.StackName) bool {
			source := swarm.NewVolumeID(from, "data")
			request := control.StackRestoreRequest{Stack: "shop", From: from, Point: control.Point{Time: c.after(90)}}
			lists := map[swarm.VolumeID]copies.List{source: copiesOf(c.Store.View(), source)}
			p, err := c.leader.planRestoreSet(c.Context(), c.Store.View(), request, lists)
			if err != nil {
				c.Fatal(err)
			}
			return p.jobs[0].Staging.SkipVerify
		}
		c.want("own files", skipsAdoption("shop"), true)
		c.want("another stack's files", skipsAdoption("live"), false)
	})
}

// The database is on n1 and the uploads are on n2. Both have a backup in the bucket from 01:00, and the window ends at 09:00.
func TestStackRestoreAfterALostNodeSaysWhatTimesItMixes(t *testing.T) {
	const apart = "the volumes may not fit each other, because their data is from different times: "
	for name, test := range map[string]struct {
		lost          []swarm.NodeID
		damage        string
		copies, notes string
	}{
		"uploads are intact": {
			lost: []swarm.NodeID{"n1"}, copies: "shop/data window-1 09:00",
			notes: apart + "shop/data from 2000-01-01T09:00:00Z, shop/uploads from now; for the newest backup of the whole stack, pass the ID 1",
		},
		"uploads are lost too": {
			lost: []swarm.NodeID{"n1", "n2"}, copies: "shop/data window-1 09:00, shop/uploads 1 01:00",
			notes: apart + "shop/data from 2000-01-01T09:00:00Z, shop/uploads from 2000-01-01T01:00:00Z; " +
				"for the newest backup of the whole stack, pass the ID 1",
		},
		"only uploads are lost": {
			lost: []swarm.NodeID{"n2"}, copies: "shop/data 1 01:00, shop/uploads 1 01:00",
			notes: "shop/data has newer data in the continuous backup window-1",
		},
		"the window is damaged": {
			lost: []swarm.NodeID{"n1"}, damage: "a chunk is missing", copies: "shop/data 1 01:00, shop/uploads 1 01:00",
			notes: "shop/data has newer data in the continuous backup window-1, which is damaged",
		},
	} {
		t.Run(name, func(t *testing.T) {
			inShop(t, swarm.BackupPolicy{Volume: "data", Type: swarm.Postgres}, func(c shop) {
				p := c.planAfterLoss(test.lost, test.damage)
				var chosen []string
				for i, v := range p.Volumes {
					taken := cmp.Or(p.jobs[i].Staging.At, p.jobs[i].backup.Began)
					chosen = append(chosen, v.Volume+" "+v.Copy+" "+taken.UTC().Format("15:04"))
				}
				c.want("copies", strings.Join(chosen, ", "), test.copies)
				c.want("notes", strings.Join(p.Notes, "\n"), test.notes)
			})
		})
	}
}

func (c shop) planAfterLoss(lost []swarm.NodeID, damage string) setPlan {
	c.stepDown()
	c.skip(10 * time.Hour)
	hour := func(n int) time.Time { return time.Date(2000, 1, 1, n, 0, 0, 0, time.UTC) }
	for _, b := range c.Backups() {
		c.do(store.Command{DropBackup: &b})
	}
	c.do(store.Command{PutBackupTarget: &swarm.BackupTarget{Name: "s3"}})
	c.setNode("n3", swarm.NodeReady)
	nightly := func(b *swarm.Backup) { b.Node, b.Set, b.Began, b.Ended = "n3", "1", hour(1), hour(1) }
	c.seed("1", nightly, func(b *swarm.Backup) { b.Type = swarm.Postgres })
	c.seed("1", nightly, asArchive, func(b *swarm.Backup) { b.Volume, b.Service, b.From = "shop/uploads", "shop/web", "n2" })
	c.do(store.Command{PutWindow: &continuous.Window{
		Volume: "shop/data", ID: testWindow, Target: "s3", Damage: damage,
		Bases: []continuous.Base{{ID: "a", End: continuous.Mark{LSN: 1, Time: hour(2)}}}, Uploaded: continuous.Mark{LSN: 2, Time: hour(9)},
	}})
	for _, node := range lost {
		c.setNode(node, swarm.NodeDown)
	}
	view, leader := c.Store.View(), &term{Controller: c.Controller, contents: c.loadStack, users: liveTasks}
	lists := map[swarm.VolumeID]copies.List{"shop/data": copiesOf(view, "shop/data"), "shop/uploads": copiesOf(view, "shop/uploads")}
	leader.Runs = spareNode{c.nodes}
	p, err := leader.planRestoreSet(c.Context(), view, control.StackRestoreRequest{Stack: "shop"}, lists)
	if err != nil {
		c.Fatal(err)
	}
	return p
}

// spareNode places the restores of lost volumes on n3.
type spareNode struct{ *stagingNodes }

func (spareNode) PlaceRestore(_ context.Context, r swarm.Restore, _ swarm.Service) (swarm.NodeID, error) {
	return cmp.Or(r.To, "n3"), nil
}

func TestOpenWindowIsDrilledOnceOrOnSchedule(t *testing.T) {
	inWindowed(t, func(c windowed) {
		s, err := c.leader.target(c.Context(), c.Store.View(), "shop/data")
		c.want("error", err, nil)
		now := c.Store.Now()
		window, due := windowDrillDue(c.Store.View(), s, now)
		c.want("first drill is due", due.Before(now), true)
		job, err := c.leader.planDrill(c.Context(), c.Store.View(), s, window)
		c.want("error", err, nil)
		c.want("time", job.Staging.At.Equal(c.after(120)), true)
		skipped := func() string { record, _ := c.Store.View().Stack("shop"); return record.Drills["shop/data"].Skipped }
		c.want("error", c.leader.recordSkipped(c.Context(), "shop", "shop/data", errInjected), nil)
		c.want("reason before the drill", skipped(), errInjected.Error())
		c.want("error", c.leader.recordDrill(c.Context(), job.Restore), nil)
		c.want("reason after the drill", skipped(), "")
		c.want("verified", copiesOf(c.Store.View(), "shop/data").OfKind(copies.Window)[0].Verified, true)

		later := now.Add(48 * time.Hour)
		_, due = windowDrillDue(c.Store.View(), s, later)
		c.want("another automatic drill is due", due.Before(later), false)
		s.policy.Verify.Every = 24 * time.Hour
		_, due = windowDrillDue(c.Store.View(), s, later)
		c.want("time until the scheduled drill", due.Sub(job.Staging.Began), 24*time.Hour)
	})
}

func TestRestoreToATimeCountsAsARestoreOfTheVolume(t *testing.T) {
	inWindowed(t, func(c windowed) {
		job, err := c.plan(control.RestoreRequest{Point: control.Point{Time: c.after(90)}})
		if err = cmp.Or(err, c.leader.recordHistory(c.Context(), job.Restore)); err != nil {
			c.Fatal(err)
		}
		if record, _ := c.Store.View().Stack("shop"); record.Drills["shop/data"].Restored.IsZero() {
			c.Error("the volume counts as never restored")
		}
	})
}
