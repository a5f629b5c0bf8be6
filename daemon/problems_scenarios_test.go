package daemon

import (
	"errors"
	"time"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// A problemScenario raises the problem with one code.
type problemScenario struct {
	raise func(*problemCluster)
	fix   func(*problemCluster) // applied to a new cluster; only needed if the problem's subject must remain
}

func always(change func(*problemCluster)) problemScenario { return problemScenario{raise: change} }

func freshBackup(c *problemCluster)  { c.backUp(time.Minute) }
func freshStandby(c *problemCluster) { c.keepStandby(0) }
func cronSucceeds(c *problemCluster) { c.runCronJob(swarm.TaskComplete, time.Minute) }
func heldAddress(c *problemCluster)  { c.addFloatingIP(swarm.FloatingIPReport{Holder: "w2"}) }

func pushedImage(nodes ...swarm.NodeID) func(*problemCluster) {
	return func(c *problemCluster) {
		c.Images = []swarm.ClusterImage{{Repository: "web", Pushed: true, Nodes: nodes, Services: []swarm.ServiceID{"shop/web"}}}
	}
}

func withSessions(n int) func(*problemCluster) {
	return func(c *problemCluster) {
		c.Keyspaces = []status.Keyspace{{Stack: "shop", Deployed: true, Sessions: n, Limits: status.KeyspaceLimits{Sessions: 10}}}
	}
}

func restoreIn(phase swarm.RestorePhase) func(*problemCluster) {
	return func(c *problemCluster) {
		freshBackup(c)
		c.Restores = []swarm.Restore{{Volume: "shop/data", ID: "r", Backup: "b", Service: "shop/db", Phase: phase, Since: c.Now}}
	}
}

func drillWith(problem string) func(*problemCluster) {
	return func(c *problemCluster) {
		c.backUp(time.Minute).Drill = swarm.Drill{Began: c.Now, Ended: c.Now, Problem: problem}
	}
}

func withRoute(route swarm.Route) problemScenario {
	return always(func(c *problemCluster) {
		c.Endpoints = []swarm.Endpoint{{Service: "shop/web", Routes: []swarm.Route{route}}}
	})
}

func withHostFinding(f swarm.HostFinding) problemScenario {
	f.Check, f.Text, f.Remedy = "check", "what is wrong", "what to run"
	return always(func(c *problemCluster) { c.Nodes[0].Description.HostFindings = []swarm.HostFinding{f} })
}

func buildIn(build swarm.Build) problemScenario {
	return always(func(c *problemCluster) {
		build.ID, c.web().BuildID, c.push(swarm.ProblemBuilding).Builds = "b", "b", []string{"b"}
		c.Build = func(string) (swarm.Build, bool) { return build, true }
	})
}

func pathIn(state swarm.PathState) problemScenario {
	return always(func(c *problemCluster) {
		c.reports().Paths = []swarm.PathReport{{Node: "w2", State: state, Port: 4789}}
		c.task(0).Addresses, c.task(1).Addresses = []swarm.Address{{Network: "shop/default"}}, []swarm.Address{{Network: "shop/default"}}
	})
}

func reporting(health swarm.NodeHealth) problemScenario {
	return always(func(c *problemCluster) {
		for i := range c.Nodes {
			c.Nodes[i].Description.Level = swarm.Level
		}
		c.Nodes[0].Role, c.reports().Health = swarm.RoleManager, health
	})
}

func withCertificate(issuer string, daysLeft int, failure string) problemScenario {
	return always(func(c *problemCluster) {
		expires := c.Now.Truncate(24*time.Hour).AddDate(0, 0, daysLeft)
		host := status.TLSHost{Name: "shop.example.org", Failure: swarm.CertificateProblem{Reason: failure}}
		host.Served = swarm.HostCertificate{Content: "pem", Issuer: issuer, Expires: expires, Renew: expires.AddDate(0, 0, -30)}
		if issuer == swarm.IssuerOwn {
			host.Custom = host.Served
		}
		c.TLSHosts = func() []status.TLSHost { return []status.TLSHost{host} }
	})
}

// problemScenarios needs an entry for every code.
var problemScenarios = map[status.Code]problemScenario{
	"controller-failing": always(func(c *problemCluster) {
		c.Controllers = []status.FailingController{{Name: "stacks", Item: "shop", Error: "input/output error"}}
	}),
	"controller-stuck": always(func(c *problemCluster) { c.Controllers = []status.FailingController{{Name: "stacks", Stuck: true}} }),
	"receiver-failing": always(func(c *problemCluster) { c.Receivers = []status.FailingReceiver{{Name: "ops", Error: "timed out"}} }),
	"alerts-missed": always(func(c *problemCluster) {
		c.Receivers = []status.FailingReceiver{{Name: "ops", Error: "400 Bad Request", Missed: 1}}
	}),
	// Nodes and the network.
	"node-down":       always(func(c *problemCluster) { c.lose(3) }),
	"node-off":        always(func(c *problemCluster) { c.lose(3).Availability = swarm.NodeDrained }),
	"node-unknown":    always(func(c *problemCluster) { c.Nodes[0].State = swarm.NodeUnknown }),
	"node-draining":   always(func(c *problemCluster) { c.Nodes[0].Availability = swarm.NodeDrained }),
	"node-cloned":     always(func(c *problemCluster) { c.Nodes[0].Copy.Seen = c.Now }),
	"node-unserved":   always(func(c *problemCluster) { c.reports().Unserved.Services = []swarm.ServiceID{"shop/web"} }),
	"disk-low":        always(func(c *problemCluster) { c.reports().LowSpace = "1 GiB free" }),
	"disk-filling":    reporting(swarm.NodeHealth{DiskFullIn: time.Hour}),
	"inodes-low":      reporting(swarm.NodeHealth{LowInodes: true}),
	"memory-low":      reporting(swarm.NodeHealth{LowMemory: true}),
	"clock-skew":      reporting(swarm.NodeHealth{ClockOffset: time.Minute}),
	"manager-failed":  reporting(swarm.NodeHealth{ManagerError: "no space left on device"}),
	"build-throttled": reporting(swarm.NodeHealth{BuildThrottle: swarm.ThrottledDisk}),
	"path-mtu": always(func(c *problemCluster) {
		c.reports().MTU, c.Nodes[1].Description.MTU.Default = swarm.OverlayMTU{Default: 1450, Paths: map[swarm.NodeID]int{"w2": 1250}}, 1450
		c.Networks, c.task(0).Addresses = []swarm.AllocatedNetwork{{ID: "shop/default"}}, []swarm.Address{{Network: "shop/default"}}
	}),
	"task-rejected": always(func(c *problemCluster) {
		c.addTask("web", 1, "w1", swarm.TaskRejected, time.Minute).Status.Cause = swarm.CauseEnvironment
	}),
	"port-in-use": always(func(c *problemCluster) {
		ports := []swarm.Port{{Published: 8080, Protocol: swarm.TCP}}
		c.Ports, c.reports().BusyPorts = map[swarm.ServiceID][]swarm.Port{"shop/web": ports}, ports
	}),
	"http-port-in-use": always(func(c *problemCluster) { c.reports().HostPorts = []swarm.HostPort{{Taken: "nginx has it"}} }),
	"api-port-in-use":  always(func(c *problemCluster) { c.reports().API.Error = "address in use" }),
	"path-blocked":     pathIn(swarm.PathBlocked),
	"path-probing":     pathIn(swarm.PathUnknown),
	"network-plaintext": always(func(c *problemCluster) {
		c.Networks = []swarm.AllocatedNetwork{{ID: "shop/default"}}
		for i := range c.Nodes {
			c.Nodes[i].Description.Level = swarm.Level
		}
	}),
	"sharing-undecided": always(func(c *problemCluster) {
		c.Grants = []swarm.ClusterGrant{{Grant: swarm.Grant{Stack: "staging", Rule: swarm.ShareNetwork, Value: "backend"}, Undecided: true}}
	}),
	"subnet-overlap": always(func(c *problemCluster) {
		c.Networks, c.reports().HostRoutes = []swarm.AllocatedNetwork{{ID: "shop/default", Subnet: "10.0.0.0/24"}}, []string{"10.0.0.0/16"}
	}),
	"floating-ip-down": {func(c *problemCluster) { c.addFloatingIP(swarm.FloatingIPReport{Epoch: 1}) }, heldAddress},
	"floating-ip-degraded": {func(c *problemCluster) {
		heldAddress(c)
		c.reports().FloatingIP.Problem = "quota"
	}, heldAddress},

	// Certificates.
	"certificate-expired":        withCertificate(swarm.IssuerOwn, -1, ""),
	"certificate-expiring":       withCertificate(swarm.IssuerOwn, 10, ""),
	"certificate-missing":        withCertificate(swarm.IssuerCluster, 90, "the name does not resolve"),
	"certificate-renewal-failed": withCertificate("https://ca.example.org", 25, "the name does not resolve"),

	// Sources and commits.
	"source-unreadable": always(func(c *problemCluster) { c.Sources[0].Status.Problem = "timed out" }),
	"source-suspended":  always(func(c *problemCluster) { c.Sources[0].Suspended = "why" }),
	"source-removed":    always(func(c *problemCluster) { c.Sources = nil }),
	"forge-unavailable": always(func(c *problemCluster) { c.Sources[0].Unreported = "no token" }),
	"refresh-failed": always(func(c *problemCluster) {
		c.Sources[0].Refreshes = []swarm.StackRefresh{{Stack: "shop", Problem: swarm.RefreshProblem{Text: "no grant", Command: "gitswarm policy ls"}}}
	}),
	"files-skipped": always(func(c *problemCluster) {
		c.Sources[0].Status.PassedOver = []swarm.Finding{{Class: swarm.Warned, File: "old/compose.yaml"}}
	}),
	"commit-refused":  always(func(c *problemCluster) { c.push(swarm.ProblemPolicy) }),
	"approval-needed": always(func(c *problemCluster) { c.push(swarm.ProblemApproval) }),
	"commit-waiting":  always(func(c *problemCluster) { c.push(swarm.ProblemWaiting) }),
	"commit-reading": always(func(c *problemCluster) {
		c.Controllers = []status.FailingController{{Name: "commits", Item: string(c.Sources[0].ID), Stuck: true, Error: "reading"}}
	}),
	"commit-held":         always(func(c *problemCluster) { c.push(swarm.ProblemHeld).Hold.Opens = c.Now.Add(time.Hour) }),
	"commit-blocked":      always(func(c *problemCluster) { c.push(swarm.ProblemHeld).Hold = swarm.Hold{After: "db", Blocked: true} }),
	"stack-reinterpreted": always(func(c *problemCluster) { c.stack().Reread = &swarm.Reread{Why: "why"} }),
	"build-running":       buildIn(swarm.Build{State: swarm.BuildRunning}),
	"build-blocked":       buildIn(swarm.Build{State: swarm.BuildQueued, Error: "no node"}),
	"build-failed":        always(func(c *problemCluster) { c.push(swarm.ProblemBuildFailed) }),
	"rollout-running":     always(func(c *problemCluster) { c.roll(swarm.PhaseProgressing) }),
	"rollout-failed":      always(func(c *problemCluster) { c.roll(swarm.PhaseFailed) }),
	"rollout-paused":      always(func(c *problemCluster) { c.roll(swarm.PhasePaused) }),
	"rolled-back":         always(func(c *problemCluster) { c.roll(swarm.PhaseRolledBack) }),
	"data-not-rolled-back": always(func(c *problemCluster) {
		freshBackup(c)
		migrating := &swarm.Stack{Services: []swarm.Service{{Name: "new"}, {Name: "new.pre_start[0]", PreStart: &swarm.PreStart{Service: "new"}}}}
		c.Content = func(digest swarm.Digest) (*swarm.Stack, bool) {
			if digest == secondCommit.Content {
				return migrating, true
			}
			return c.content, true
		}
		undone := swarm.Ended{ID: 2, To: secondCommit, Phase: swarm.PhaseRolledBack, PreStart: []swarm.PreStartResult{{Step: "new.pre_start[0]"}}}
		c.stack().History = append([]swarm.Ended{undone}, c.stack().History...)
	}),
	"migrations-held": always(func(c *problemCluster) {
		hold := swarm.MigrationHold{Revision: c.stack().Head.Revision, Restore: "20270101-000000"}
		c.stack().Restored = map[string]swarm.RestoreMark{"web": {At: c.ago(time.Minute), SkipPreStart: true, Hold: hold}}
	}),
	"rolled-back-manually": always(func(c *problemCluster) {
		c.push(swarm.ProblemQuarantine)
		c.stack().Quarantine = []swarm.Quarantined{{Content: secondCommit.Content, Revision: secondCommit.Revision, Why: swarm.ManualRollback}}
	}),
	"stack-suspended": always(func(c *problemCluster) { c.stack().Suspended = "why" }),
	"stack-stopped":   always(func(c *problemCluster) { c.stack().Stop.At = c.ago(time.Hour) }),
	"variables-pending": always(func(c *problemCluster) {
		c.stack().VariablesPending, c.stack().Applied = true, &swarm.Applied{Dir: "/src"}
	}),
	"image-outdated": always(func(c *problemCluster) {
		c.web().Image.Manifest, c.Tag = "old", func(string) (swarm.Digest, bool) { return "new", true }
	}),
	"image-update-pending": always(func(c *problemCluster) { c.Sources[0].Proposals = []swarm.UpdateProposal{{Stack: "shop", Number: 7}} }),
	"image-update-failed":  always(func(c *problemCluster) { c.stack().Updates.Problem = "denied" }),

	// Services.
	"stack-degraded": always(func(c *problemCluster) { c.task(1).Status.State = swarm.TaskFailed }),
	"stack-down": always(func(c *problemCluster) { // although db is healthy
		c.web().Routes = []swarm.Route{{Name: "site"}}
		c.task(1).Status.State, c.task(2).Status.State = swarm.TaskFailed, swarm.TaskFailed
	}),
	"crash-loop": always(func(c *problemCluster) {
		for i := range 3 {
			c.addTask("web", 1, "w2", swarm.TaskFailed, time.Duration(3-i)*time.Minute)
		}
		c.task(1).Status.State = swarm.TaskFailed
		c.addTask("web", 1, "w2", swarm.TaskHealthy, 15*time.Second)
	}),
	"oom-killed": always(func(c *problemCluster) { c.task(1).Status.LastOOMKill = c.ago(time.Minute) }),
	"replicas-outdated": always(func(c *problemCluster) {
		c.task(1).Spec = "earlier"
		c.addTask("web", 1, "w2", swarm.TaskFailed, time.Minute).Status.Message = "exited 1"
	}),
	"pre-start-failed": always(func(c *problemCluster) {
		c.addTask("web", 1, "w2", swarm.TaskPrepared, time.Minute).Desired = swarm.DesiredPrepare
		c.addTask("web", 1, "w2", swarm.TaskFailed, time.Minute).Run = &swarm.Run{Step: "migrate", Of: "web"}
	}),
	"planned-stop": always(func(c *problemCluster) {
		c.task(0).Status.State, c.task(0).Excused = swarm.TaskStopped, "stopped for a backup"
		c.addTask("db", 1, "w1", swarm.TaskStarting, time.Second)
	}),
	"awaiting-writer":   always(func(c *problemCluster) { c.addTask("db", 1, "w1", swarm.TaskPrepared, time.Minute).Exclusive = true }),
	"route-closed":      withRoute(swarm.Route{Name: "site", Closed: "why"}),
	"route-maintenance": withRoute(swarm.Route{Name: "site", Maintenance: swarm.Maintenance{Enabled: true}}),
	"requests-failing": always(func(c *problemCluster) {
		c.Nodes[0].Description.FailingRoutes = []swarm.FailingRoute{{Service: "shop/web", Route: "site", Since: c.ago(time.Minute), Percent: 40}}
	}),
	"host-unfit":                 withHostFinding(swarm.HostFinding{Effect: swarm.HostUnfit}),
	"host-at-risk":               withHostFinding(swarm.HostFinding{Effect: swarm.HostAtRisk}),
	"host-unprivileged":          withHostFinding(swarm.HostFinding{Effect: swarm.HostUnprivileged}),
	"limits-ignored":             withHostFinding(swarm.HostFinding{Effect: swarm.HostLimitsIgnored, Controllers: []string{"memory"}}),
	"firewall-port-closed":       withHostFinding(swarm.HostFinding{Effect: swarm.HostPortClosed, Port: swarm.Port{Published: 2377}}),
	"firewall-blocks-containers": withHostFinding(swarm.HostFinding{Effect: swarm.HostForwardingBlocked}),
	"domain-conflict": always(func(c *problemCluster) {
		c.Hosts = func(swarm.ServiceID, []swarm.Route) error { return errors.New("blog has the domain") }
	}),
	"quorum-no-spare": always(func(c *problemCluster) { c.makeQuorumGroup(1) }),
	"quorum-lost":     always(func(c *problemCluster) { c.makeQuorumGroup(2) }),
	"shared-node":     always(func(c *problemCluster) { c.task(2).Node = "w2" }),
	"shared-zone": always(func(c *problemCluster) {
		c.makeQuorumGroup(0)
		c.Nodes = append(c.Nodes, swarm.Node{ID: "w4", State: swarm.NodeReady, Availability: swarm.NodeActive})
		for i, zone := range []string{"a", "b", "b", "c"} {
			c.Nodes[i].Labels = map[string]string{"zone": zone}
		}
	}),
	"cron-failed":  {func(c *problemCluster) { c.runCronJob(swarm.TaskFailed, 0) }, cronSucceeds},
	"cron-overdue": {func(c *problemCluster) { c.runCronJob(swarm.TaskHealthy, 25*time.Hour) }, cronSucceeds},
	"cron-blocked": {func(c *problemCluster) {
		c.stack().Due = map[string]swarm.Due{"tidy": {At: c.ago(time.Hour), Why: "no node"}}
	}, cronSucceeds},

	// Data.
	"separate-copies": always(func(c *problemCluster) {
		c.web().Task.Mounts = []swarm.Mount{{Kind: swarm.MountVolume, Source: "uploads", Target: "/uploads"}}
		c.Volumes = append(c.Volumes, swarm.KeptVolume{ID: "shop/uploads", Node: "w2", Slots: "1"}, swarm.KeptVolume{ID: "shop/uploads", Node: "w3", Slots: "2"})
	}),
	"data-incomplete": always(func(c *problemCluster) { c.task(0).Status.Incomplete = "/data" }),
	"data-unprotected": always(func(c *problemCluster) {
		c.keepStandby(0)
		c.task(0).Status.Stray = swarm.StrayData{Path: "/var/lib/db", Layer: true, Database: true}
	}),
	"image-files-hidden": always(func(c *problemCluster) {
		c.task(0).Status.Hidden = swarm.HiddenFile{Volume: "shop/data", Name: "site.css"}
	}),
	"git-file-conflict": always(func(c *problemCluster) {
		c.task(0).Status.Hidden = swarm.HiddenFile{Volume: "shop/data", Name: "config.json", Which: swarm.HiddenWritten}
	}),
	"volume-faulty":      always(func(c *problemCluster) { c.Volumes[0].Fault = swarm.VolumeMissing }),
	"volume-unavailable": always(func(c *problemCluster) { c.Volumes[0].Node = "removed" }),
	"volume-misplaced":   always(func(c *problemCluster) { c.db().Constraints = []string{"node.hostname==w2"} }),
	"volume-awaits-restore": always(func(c *problemCluster) {
		c.backUp(time.Minute)
		c.content.Volumes, c.Volumes, c.Tasks["shop"] = []swarm.Volume{{Name: "data"}}, nil, c.Tasks["shop"][1:]
	}),
	"host-directory-unavailable": always(func(c *problemCluster) {
		c.lose(3).Availability = swarm.NodeDrained
		task := c.addTask("db", 1, "w2", swarm.TaskRejected, time.Hour)
		task.DataNode, task.Status = "w3", swarm.TaskStatus{State: swarm.TaskRejected, Cause: swarm.CauseEnvironment}
	}),
	"host-directory-abandoned": always(func(c *problemCluster) {
		c.content.Services[0].Task.Mounts = []swarm.Mount{{Kind: swarm.MountBind, Source: "/srv/db", Target: "/data"}}
		c.HostDirectories = hostdir.Claims{{Node: "w2", Path: "/srv/db", Service: "shop/db", Slot: 1, Released: true, Superseded: true}}
		c.addTask("db", 1, "", swarm.TaskNew, time.Hour).Status.Message = "no node"
	}),
	"host-directory-missing": always(func(c *problemCluster) { c.task(0).Status.MissingDirectory = "/data" }),
	"service-pinned": always(func(c *problemCluster) {
		c.web().Constraints = []string{"node.hostname==removed"}
		c.addTask("web", 3, "", swarm.TaskNew, time.Hour)
	}),
	"failover-running": always(func(c *problemCluster) {
		c.keepStandby(0)
		c.Volumes[0].Node, c.Volumes[0].Standby.Promotion.Began = "removed", c.Now
	}),
	"failed-over": {func(c *problemCluster) {
		c.keepStandby(0)
		c.Volumes[0].Failover = swarm.Failover{From: "w2", To: "w1", At: c.Now.Truncate(24 * time.Hour)}
	}, freshStandby},
	"standby-stale":   {func(c *problemCluster) { c.keepStandby(time.Hour) }, freshStandby},
	"backup-failed":   {func(c *problemCluster) { c.backUp(time.Minute).Problem = "exited 1" }, freshBackup},
	"backup-overdue":  {func(c *problemCluster) { c.backUp(72 * time.Hour) }, freshBackup},
	"no-backup":       {func(c *problemCluster) { c.backUp(time.Minute).Problem = "too large"; c.db().Backup = nil }, freshBackup},
	"backup-at-risk":  {func(c *problemCluster) { c.backUp(time.Minute).Node = "w1" }, freshBackup},
	"drill-failed":    {drillWith("no such table"), drillWith("")},
	"mask-failed":     {maskWith("line 3 failed"), maskWith("")},
	"restore-running": {restoreIn(swarm.RestoreLoading), restoreIn(swarm.RestoreDone)},
	"restore-failed":  {restoreIn(swarm.RestoreFailed), restoreIn(swarm.RestoreDone)},
	"image-at-risk":   {pushedImage("w1"), pushedImage("w1", "w2")},
	"kv-limit":        {withSessions(10), withSessions(1)},
	"cluster-restoring": always(func(c *problemCluster) {
		c.StateBackups = []swarm.StateBackup{{Target: "s3", Recovering: []swarm.VolumeID{"shop/data"}}}
	}),
	"no-state-backup": always(func(c *problemCluster) {
		c.Nodes[0].Role, c.StateBackups = swarm.RoleManager, []swarm.StateBackup{{Target: swarm.NoBackupTarget, Problem: "the disk is full"}}
	}),
	"backup-key-unsaved": always(func(c *problemCluster) { c.Nodes[0].Role = swarm.RoleManager }),

	"cluster-rehearsal": always(func(c *problemCluster) { c.Rehearsal = true }),
}

func maskWith(problem string) func(*problemCluster) {
	return func(c *problemCluster) {
		freshBackup(c)
		c.stack().Drills = map[swarm.VolumeID]swarm.DrillHistory{"shop/data": {SeedProblem: problem}}
	}
}
