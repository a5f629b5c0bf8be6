package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// recovery takes a cluster through each scenario of docs/guides/disaster-recovery.md. The hosts are
// named as on that page.
type recovery struct {
	*walkthrough
	m1, m2, m3, w1, w2 *lab.Host
}

// TestDisasterRecoveryCommandsWork runs the commands of the disaster recovery guide as written,
// which keeps the guide in sync with the product.
func TestDisasterRecoveryCommandsWork(t *testing.T) {
	onHosts.take(t)
	c := &cluster{hosts: &hosts{}, t: t}
	t.Cleanup(func() {
		if t.Failed() {
			c.explain()
		}
		must(t, c.close())
	})
	must(t, c.form())
	r := recovery{walkthrough: newWalkthrough(c, page("guides/disaster-recovery.md"))}
	r.m1, r.m2, r.m3, r.w1, r.w2 = c.Hosts[0], c.Hosts[1], c.Hosts[2], c.Hosts[3], c.Hosts[4]
	r.substitutions = map[string]string{
		"m2": r.m2.Name, "m3": r.m3.Name, "10.0.0.1": r.m1.Address, "10.0.0.2": r.m2.Address, "10.0.0.3": r.m3.Address,
		"cluster-2026-11-22.gsb": "cluster-$(date +%F).gsb", "/var/lib/gitswarm": filepath.Join(r.m2.Dir, "data"),
	}
	r.deployShop()

	const before = "Back up the cluster"
	r.runNext(r.m1, before, "gitswarm backup key", 0)
	r.runNext(r.m1, before, "gitswarm cluster backup", 0)
	r.unlockManager()
	r.replaceCorruptLog()
	r.replaceCorruptKeyring()
	r.loseQuorum()
	r.forceNewCluster()
	r.trustNewCA()
	r.loseVolume()
	r.separateClone()
	r.restoreFromBackup()
	r.expectAllRun()
}

// deployShop deploys four replicas and a service with a volume. The worker that gets the volume
// becomes w2.
func (r *recovery) deployShop() {
	r.t.Helper()
	must(r.t, r.repo.Write(map[string]string{"shop/compose.yaml": fmt.Sprintf(`services:
  web: {image: "%[1]s/app:v1", stop_grace_period: 1s, deploy: {replicas: 4, update_config: {monitor: 0s, parallelism: 0}}}
  db:
    image: %[1]s/app:v1
    stop_grace_period: 1s
    volumes: ["data:/data"]
    deploy: {update_config: {monitor: 0s}, placement: {constraints: [node.role == worker]}}
volumes: {data: }
`, r.Registry)}))
	commit, err := r.repo.Push("shop")
	must(r.t, err)
	r.on(r.m1, 0, "status", "--wait", "--revision", commit, "--timeout", "90s")
	if !strings.Contains(r.on(r.m1, 0, "volume", "ls"), r.w2.Name) {
		r.w1, r.w2 = r.w2, r.w1
	}
	r.substitutions["w2"] = r.w2.Name
}

// expectAllReplicas waits until hosts run exactly the five initial replicas.
func (r *recovery) expectAllReplicas(hosts ...*lab.Host) {
	r.t.Helper()
	r.expectExactly(5, "every replica runs once", hosts...)
}

// waitManager waits until h is a voting manager.
func (r *recovery) waitManager(h *lab.Host) {
	r.t.Helper()
	r.until(h.Name+" is a ready manager", func() bool {
		nodes, err := r.m1.Nodes(r.t.Context())
		text, exit := h.Run(r.t.Context(), "status")
		return err == nil && nodes[h.Name].Role == "manager" && nodes[h.Name].State == "ready" && exit == 0 && strings.Contains(text, "3/3 managers")
	})
}

func (r *recovery) unlockManager() {
	r.t.Helper()
	open := r.keyring(r.m2)
	key := r.key(r.on(r.m1, 0, "cluster", "set", "--autolock=true"))
	r.until("the keys are locked", func() bool { return r.keyring(r.m2) != open })
	r.m2.Stop()
	must(r.t, r.m2.StartDaemon(r.t.Context()))
	r.runNextWithInput(r.m2, "Unlock a manager", "gitswarm cluster unlock", 0, key+"\n")
	r.waitManager(r.m2)
	locked := r.keyring(r.m2)
	r.on(r.m1, 0, "cluster", "set", "--autolock=false")
	r.until("the keys are unlocked", func() bool { return r.keyring(r.m2) != locked })
}

const damaged = "Repair a corrupt manager"

func (r *recovery) replaceCorruptLog() {
	r.t.Helper()
	r.m2.Stop()
	r.corrupt(filepath.Join(r.m2.State(), "FORMAT"))
	must(r.t, r.m2.StartDaemon(r.t.Context()))
	r.waitForOutput(r.m2, "gitswarm status", "its manager failed to start")
	r.runNext(r.m2, damaged, "systemctl stop", 0)
	r.runNext(r.m2, damaged, "mv", 0)
	r.runNext(r.m2, damaged, "systemctl start", 0)
	r.waitManager(r.m2)
}

func (r *recovery) corrupt(file string) {
	r.t.Helper()
	must(r.t, os.WriteFile(file, []byte("spoilt"), 0o600))
}

func (r *recovery) replaceCorruptKeyring() {
	r.t.Helper()
	r.m2.Stop()
	r.corrupt(filepath.Join(r.m2.Dir, "data", "keys"))
	r.runNext(r.m1, damaged, "gitswarm node demote", 0)
	r.runNext(r.m2, damaged, "systemctl stop", 0)
	r.runNext(r.m2, damaged, "systemctl start", 0)
	r.runLine(r.m1, "gitswarm node join-token manager", 0, "")
	r.runNext(r.m2, damaged, "gitswarm join", 0)
	r.waitManager(r.m2)
	r.expectAllReplicas(r.Hosts...)
}

const quorum = "Recover from quorum loss"

func (r *recovery) loseQuorum() {
	r.t.Helper()
	r.m2.Kill()
	r.m3.Kill()
	r.waitForOutput(r.m1, "gitswarm status", "quorum lost")
	expect(r.t, "the status without a quorum", r.runNext(r.m1, quorum, "gitswarm status", 1), r.substitute("quorum lost: 2 of 3 managers are unreachable: m2 (10.0.0.2:2377), m3 (10.0.0.3:2377). Containers keep running, but no changes can be made"))
	r.runNext(r.m2, quorum, "systemctl start", 0)
	r.until("there is a leader", func() bool { return r.Leader(r.t.Context()) != nil })
	r.runNext(r.m1, quorum, "gitswarm status", 0)
}

func (r *recovery) forceNewCluster() {
	r.t.Helper()
	r.m2.Kill()
	must(r.t, r.m3.Wipe())
	r.waitForOutput(r.m1, "gitswarm status", "quorum lost")
	if newest := r.runNext(r.m1, quorum, "gitswarm events", 0); strings.TrimSpace(newest) == "" {
		r.t.Error("no events were printed")
	}
	r.runNext(r.m2, quorum, "systemctl disable", 0)
	r.runNext(r.m1, quorum, "gitswarm init", 0)
	r.runNext(r.m1, quorum, "gitswarm node ls", 0)
	r.expectAllReplicas(r.m1, r.w1, r.w2)
	r.runNext(r.m1, quorum, "gitswarm node rm", 0)
	line := joinLine(r.runNext(r.m1, quorum, "gitswarm node join-token manager", 0))
	r.rejoinManagers(line)
	expect(r.t, "the status", r.runNext(r.m1, quorum, "gitswarm status", 0), "3/3 managers")
	r.runNext(r.m1, quorum, "gitswarm node join-token manager --rotate", 0)
	r.runNext(r.m1, quorum, "gitswarm cluster rotate-ca", 0)
}

// joinLine extracts the `gitswarm join` command from output.
func joinLine(output string) string {
	for line := range strings.Lines(output) {
		if at := strings.Index(line, "gitswarm join"); at >= 0 {
			return strings.TrimSpace(line[at:])
		}
	}
	return "false # no line was printed"
}

// rejoinManagers runs the join command line on m2 and m3.
func (r *recovery) rejoinManagers(line string) {
	r.t.Helper()
	for _, h := range []*lab.Host{r.m2, r.m3} {
		if !h.Booted() {
			must(r.t, h.Boot())
		}
		if !h.On() {
			must(r.t, h.StartDaemon(r.t.Context()))
		}
		r.runLine(h, line, 0, "")
	}
	r.waitManager(r.m2)
	r.waitManager(r.m3)
}

// trustNewCA updates an existing client context on w1 after the CA rotation.
func (r *recovery) trustNewCA() {
	r.t.Helper()
	const replaced = "CA rotation"
	r.m1.Stop()
	must(r.t, r.m1.StartDaemon(r.t.Context(), "--api-listen", "0.0.0.0:2380"))
	r.until("there is a leader", func() bool { return r.Leader(r.t.Context()) != nil })
	r.until("the old CA is removed", func() bool { // until then, cluster inspect prints both pins
		text, exit := r.m1.Run(r.t.Context(), "cluster", "inspect")
		return exit == 0 && !strings.Contains(text, "(replaces ")
	})
	r.runLine(r.m1, "gitswarm user add ana --role operator -q > token", 0, "")
	r.runNext(r.m1, replaced, "gitswarm cluster inspect", 0)
	r.runLine(r.w1, "gitswarm context add prod --host https://"+r.m1.Address+":2380 --token-file token --ca-pin "+r.substitutions["sha256:5a0c…"], 0, "")
	r.runNext(r.w1, replaced, "gitswarm context add", 0)
	r.runLine(r.w1, "gitswarm --context prod node ls", 0, "")
	r.remaining[replaced][0], _, _ = strings.Cut(r.remaining[replaced][0], " #")
	r.remaining[replaced][0] += " GITSWARM_HOST=https://" + r.m1.Address + ":2380 GITSWARM_TOKEN=$(cat token) && gitswarm node ls"
	r.runNext(r.w1, replaced, "export", 0)
}

func (r *recovery) loseVolume() {
	r.t.Helper()
	const lost = "Recover the volumes of a lost node"
	must(r.t, r.w2.Wipe())
	r.waitForOutput(r.m1, "gitswarm status", r.substitute("volume shop/data is on w2, which is down"))
	expect(r.t, "the volumes", r.on(r.m1, 0, "volume", "ls"), "shop/data")
	r.runNext(r.m1, lost, "gitswarm volume inspect", 0)
	r.runNext(r.m1, lost, "gitswarm volume restore", 1) // no backups were configured
	r.runNext(r.m1, lost, "gitswarm volume abandon", 0)
	r.expectAllReplicas(r.m1, r.m2, r.m3, r.w1)
	r.runNext(r.m1, lost, "gitswarm node rm", 0)
}

// separateClone copies w1's state to an empty host, then joins the clone as a separate node.
func (r *recovery) separateClone() {
	r.t.Helper()
	const copied = "Cloned nodes"
	must(r.t, r.w2.Boot())
	for _, part := range []string{"identity", "agent", "place.json"} {
		shell(r.t, ".", "cp", "-a", filepath.Join(r.w1.Dir, "data", part), filepath.Join(r.w2.Dir, "data"))
	}
	must(r.t, r.w2.StartDaemon(r.t.Context()))
	r.waitForOutput(r.m1, "gitswarm status", "a clone of this node on "+r.w2.Name)
	r.runNext(r.w2, copied, "gitswarm leave", 0)
	r.runLine(r.m1, "gitswarm node join-token worker", 0, "")
	r.runNext(r.w2, copied, "gitswarm join", 0)
	r.until("all nodes are ready", r.allReady)
	r.expectAllReplicas(r.Hosts...)
}

// restoreFromBackup wipes all managers and restores the cluster. It takes a new backup first,
// because the CA has been rotated since the first one.
func (r *recovery) restoreFromBackup() {
	r.t.Helper()
	const again = "Restore the cluster from a backup"
	r.runLine(r.m1, "gitswarm cluster backup cluster-$(date +%F).gsb --key-file backup.key", 0, "")
	for _, h := range []*lab.Host{r.m1, r.m2, r.m3} {
		must(r.t, h.Wipe())
	}
	must(r.t, r.m1.Boot())
	r.runNext(r.m1, again, "systemctl start", 0)
	r.runNext(r.m1, again, "gitswarm cluster restore", 0)
	began := time.Now()
	r.runNext(r.m1, again, "gitswarm status", 0)
	r.expectAllReplicas(r.m1, r.w1, r.w2)
	r.t.Logf("all replicas run %s after the restore", time.Since(began).Round(time.Millisecond))
}
