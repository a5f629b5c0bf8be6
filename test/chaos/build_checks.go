package main

import (
	"context"
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

const (
	checkBrokenServed check = "broken-commit-served"
	checkImageCopies  check = "too-few-copies"
	checkLeftovers    check = "build-leftovers"
)

// neededImages is how many of the latest deployments must have their images on two nodes.
const neededImages = 3

// servedVersion requests the version file through a node's published port.
func (b *buildRun) servedVersion(ctx context.Context, n *node) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	version, err := lab.Get(ctx, b.cluster.Client(), "http://"+net.JoinHostPort(n.Address, webPort)+"/file/version")
	if strings.HasPrefix(version, brokenPrefix) {
		b.failf(checkBrokenServed, "%s serves %s", n.Name, version)
	}
	return version, err
}

// watchVersions looks for broken versions while faults are in progress.
func (b *buildRun) watchVersions(ctx context.Context) {
	for i := 0; sleep.For(ctx, 200*time.Millisecond) == nil; i++ {
		_, _ = b.servedVersion(ctx, b.nodes[i%len(b.nodes)]) // requests may fail during a fault
	}
}

// settle waits until the nodes that have power pass all checks. No operator helps.
func (b *buildRun) settle(ctx context.Context) {
	for start := time.Now(); len(b.failures()) == 0 && sleep.For(ctx, probeInterval) == nil; {
		late := time.Since(start) > b.operationTimeout()
		found := map[check][]string{checkRecovery: b.undeployed(ctx)}
		if late || len(found[checkRecovery]) == 0 { // these are expensive
			found[checkImageCopies], found[checkLeftovers] = b.missingCopies(), b.leftovers(ctx)
		}
		maps.DeleteFunc(found, func(_ check, reasons []string) bool { return len(reasons) == 0 })
		if len(found) == 0 {
			b.logf("recovered after %s", time.Since(start).Round(time.Second))
			return
		}
		if late {
			for _, c := range slices.Sorted(maps.Keys(found)) {
				b.failf(c, "after %s, %s", b.operationTimeout(), strings.Join(found[c], "; "))
			}
		}
	}
}

// undeployed returns the signs that the newest commit or rollback has not had its effect.
func (b *buildRun) undeployed(ctx context.Context) (reasons []string) {
	manager, powered := b.manager(), b.nodesWhere((*node).Booted)
	p := manager.status(ctx)
	if b.state("status", p.summary(), p.details()); !p.current() {
		b.skipManager(manager)
		return []string{"status: " + p.summary()}
	}
	want, sync := b.deployed[len(b.deployed)-1], "synced"
	if want != b.head {
		sync = "rolled-back"
		if strings.HasPrefix(b.head.version, brokenPrefix) {
			sync = "build-failed"
		}
	}
	fetched := len(p.Sources) == 1 && strings.HasSuffix(p.Sources[0].Head, b.head.id)
	if s := p.stack(webStack); !fetched || p.Nodes.Well != len(powered) || s.Runtime != "healthy" || s.Sync != sync {
		return []string{fmt.Sprintf("%s is not healthy and %s at %.7s: %s%s", webStack, sync, b.head.id, p.summary(), p.details())}
	}
	for _, n := range powered {
		for range probeRequests {
			if got, err := b.servedVersion(ctx, n); err != nil || got != want.version {
				reasons = append(reasons, fmt.Sprintf("%s serves %q instead of %s (error: %v)", n.Name, got, want.version, err))
				break
			}
		}
	}
	return reasons
}

func (b *buildRun) missingCopies() (reasons []string) {
	holders := b.holders()
	for _, commit := range b.deployed[max(len(b.deployed)-neededImages, b.wiped):] {
		if n := len(holders[commit.version]); n < 2 {
			reasons = append(reasons, fmt.Sprintf("the image of %s is intact on %d of 2 nodes", commit.version, n))
		}
	}
	return reasons
}

// A loop device is matched by its backing device, because a reboot changes the path that it shows.
const leftoverScript = `
pgrep gitswarm-build | sed 's/^/builder /'
cat /proc/[0-9]*/mounts 2>/dev/null | awk '$2 ~ /build-cache/ {print "mount", $2; exit}'
losetup -nO NAME,BACK-MAJ:MIN | awk -v disk="$1" '$2 == disk {print "loop device", $1}'
ip -o link | awk '$2 ~ /build/ {print "link", $2}'
nft list tables | awk /build/`

// leftovers lists what builds have left in the kernel.
func (b *buildRun) leftovers(ctx context.Context) (found []string) {
	for _, n := range b.nodesWhere((*node).Booted) {
		if pids := n.buildProcesses(); len(pids) > 0 {
			found = append(found, fmt.Sprint(n.Name, " has the processes ", pids))
		}
		output, err := n.Exec(ctx, "sh", "-c", leftoverScript, "sh", n.device)
		if err != nil {
			b.failf(checkHarness, "%v", err)
		}
		for line := range strings.Lines(output) {
			found = append(found, n.Name+" has the "+strings.TrimSpace(line))
		}
	}
	return found
}

// buildProcesses returns the processes in the node's cgroup for builds.
func (n *node) buildProcesses() []int {
	cgroup := filepath.Base(n.GroupsOf("")) + "-build"
	pids, _ := n.Running(func(_, groups string) bool { return strings.Contains(groups, cgroup) }) // fails only without power
	return pids
}
