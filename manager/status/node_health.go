package status

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// The codes of problems that nodes observe of themselves, see swarm.NodeHealth.
var (
	codeDiskFilling = define(Definition{
		Code: "disk-filling", Kind: "NODE", Severity: Warning,
		Meaning: "At its current rate of growth, the node's data fills the disk within a day.",
		Remedy:  "Find what is writing with `gitswarm volume ls` or `du`, and stop it, move it or enlarge the disk.",
	})
	codeInodesLow = define(Definition{
		Code: "inodes-low", Kind: "NODE", Severity: Warning,
		Meaning: "Less than 2% of the inodes on the node's disk are free.",
		Remedy:  "Find the many small files with `du --inodes` and delete them, or run `gitswarm image prune`.",
	})
	codeMemoryLow = define(Definition{
		Code: "memory-low", Kind: "NODE", Severity: Warning,
		Meaning: "The node has had less than 5% of its memory, and less than 1 GB, available for 30 seconds.",
		Remedy:  "Find the largest containers with `gitswarm stats`. Set memory limits and reservations, or add memory.",
	})
	codeClockSkew = define(Definition{
		Code: "clock-skew", Kind: "NODE", Severity: Warning,
		Meaning: "The node's clock differs from that of most nodes by 5 seconds or more.",
		Remedy:  "Run `timedatectl set-ntp true` on the node, and allow outbound traffic to 123/udp.",
	})
	codeManagerFailed = define(Definition{
		Code: "manager-failed", Kind: "NODE", Severity: Critical,
		Meaning: "The node runs containers, but its manager failed to start and does not vote.",
		Remedy:  "Free up disk space if the disk is full. If its data is corrupt, repair the manager.",
	})
	codeBuildThrottled = define(Definition{
		Code: "build-throttled", Kind: "WAIT", Severity: Info,
		Meaning: "A build has been slowed down for a minute, to leave the CPU or the disk to the node's services.",
		Remedy:  "Wait, or choose other nodes with `gitswarm cluster set --build-nodes`.",
	})
)

// healthProblems reports what the nodes that are up observe of themselves.
func (s Snapshot) healthProblems() (found []Problem) {
	clock := commonClockOffset(s.Nodes)
	for _, node := range s.Nodes {
		if node.State == swarm.NodeDown {
			continue
		}
		health, name := node.Description.Health, cmp.Or(node.Description.Hostname, string(node.ID))
		add := func(code Code, text string, next Action) {
			found = append(found, Problem{Code: code, Subject: name, Node: name, Text: text, Action: next})
		}
		if code, text := diskProblem(node.Description); code != "" {
			cause, next := s.diskAdvice(node)
			if cause != "" {
				text += ": " + cause
			} else {
				text += ". A full disk stops a manager and makes image pulls fail"
			}
			add(code, text, next)
		}
		if health.LowMemory {
			add(codeMemoryLow, "is low on memory, so the kernel may kill containers", action(viewNode, "stats", ""))
		}
		if skew := health.ClockOffset - clock; measuresClock(node) && skew.Abs() >= max(minClockSkew, clock.Abs()/4) {
			add(codeClockSkew, skewText(skew), Action{})
		}
		if health.ManagerError != "" && node.Role == swarm.RoleManager {
			text := "its manager failed to start: " + health.ManagerError + "; " + nodeProblems{s}.quorumSummary()
			add(codeManagerFailed, text, inspectNode(name))
		}
		switch health.BuildThrottle {
		case swarm.ThrottledCPU:
			add(codeBuildThrottled, "a build is throttled, because the node's CPUs are busy", commandOnly("gitswarm cluster set --build-nodes LABEL"))
		case swarm.ThrottledDisk:
			add(codeBuildThrottled, "a build is throttled, because services commit to the node's disk", commandOnly("gitswarm cluster set --build-write-rate RATE"))
		}
	}
	return found
}

// diskProblem reports a disk that is filling up, before that causes a deployment to fail.
func diskProblem(node swarm.NodeDescription) (code Code, text string) {
	forecast := "will be full within " + Ago(node.Health.DiskFullIn) + " at the current rate"
	switch {
	case node.Health.LowInodes:
		return codeInodesLow, cmp.Or(node.LowSpace, "almost no inodes are free")
	case node.LowSpace != "" && node.Health.DiskFullIn > 0:
		return codeDiskLow, "is low on disk space: " + node.LowSpace + ", which " + forecast
	case node.LowSpace != "":
		return codeDiskLow, "is low on disk space: " + node.LowSpace
	case node.Health.DiskFullIn > 0:
		return codeDiskFilling, "its disk " + forecast
	}
	return "", ""
}

// minClockSkew allows for the rounding of two nodes' reports. Nodes report no offset below it.
const minClockSkew = 5 * time.Second

func measuresClock(node swarm.Node) bool {
	return node.State != swarm.NodeDown && node.Description.Level >= swarm.ConditionsLevel
}

// commonClockOffset returns the median of the nodes' offsets from the leader, whose own clock may be the
// wrong one. A tie goes to the leader.
func commonClockOffset(nodes []swarm.Node) time.Duration {
	var offsets []time.Duration
	for i := range nodes {
		if measuresClock(nodes[i]) {
			offsets = append(offsets, nodes[i].Description.Health.ClockOffset)
		}
	}
	if len(offsets) == 0 {
		return 0
	}
	slices.Sort(offsets)
	lower, upper := offsets[(len(offsets)-1)/2], offsets[len(offsets)/2]
	return min(max(0, lower), upper)
}

func skewText(skew time.Duration) string {
	direction := "ahead of"
	if skew < 0 {
		direction = "behind"
	}
	return fmt.Sprintf("its clock is %s %s the other nodes' clocks, which breaks TLS, tokens and the order of logs. "+
		"Run `timedatectl set-ntp true` on it", skew.Abs(), direction)
}
