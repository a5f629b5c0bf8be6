package operations

import (
	"cmp"
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/manager/api"
)

// rehearsalRow is what the databases of a rehearsal write.
const rehearsalRow = "written-in-rehearsal"

// sites is what a world with a backup target has besides production: the bucket, a spare host, and
// the sites that were lost. Only the real tier has it.
type sites struct {
	*realCluster
	bucket *bucket
	access []string // the flags that name the bucket's server and secrets

	listed     []storedBackup // after the last step
	deleted    []string       // IDs of the backups that the user removed
	checkpoint *checkpoint    // of the last `backup --offsite`

	spare    *lab.Host // if a rehearsal has used one; the next restore uses it too
	down     bool      // production is lost and not yet restored
	lost     *lostSite // the last one, until it returns
	returned []*lostSite
}

type lostSite struct {
	snapshot // at the loss
	hosts    []*lab.Host
}

// addBackupTarget gives the cluster a prefix of its own on the server.
func (w *world) addBackupTarget(c *realCluster) {
	access := w.bucketFlags("offsite")
	w.sites = &sites{realCluster: c, bucket: w.buckets["offsite"], access: access}
	w.targets["offsite"], w.defaultTarget = true, "offsite"
	w.expectSuccess(c.host(""), append([]string{"backup", "target", "add", "offsite"}, w.sites.access...)...)
}

func (s *sites) hosts(nodes []string) (hosts []*lab.Host) {
	for _, node := range nodes {
		hosts = append(hosts, s.host(node))
	}
	return hosts
}

func storedName(v api.Volume) string { return cmp.Or(v.StoredAs, v.ID) }

// runOn runs a command on any host, without the checks of a step.
func (w *world) runOn(h *lab.Host, args ...string) result {
	r := w.cluster.gitswarm(invocation{node: h.Name, args: args})
	w.logf("%s on %s: gitswarm %s: exit %d\n%s", time.Now().Format("04:05.0"), h.Name, strings.Join(args, " "), r.exit, indent(r.text()))
	w.checkSecrecy(args, r.text())
	return r
}

func (w *world) expectSuccess(h *lab.Host, args ...string) {
	if r := w.runOn(h, args...); r.exit != 0 {
		w.fail("effect", "gitswarm %s fails on %s: %s", strings.Join(args, " "), h.Name, r.text())
	}
}

// await polls a site that is not production until a condition holds, for longer than any backoff.
func (w *world) await(hosts []*lab.Host, holds func(snapshot) bool) (last snapshot, held bool) {
	for began := time.Now(); ; time.Sleep(2 * w.pace.poll) {
		if last = takeSnapshot(hosts); holds(last) {
			return last, true
		} else if time.Since(began) > 3*w.pace.busy {
			return last, false
		}
	}
}

// hideGit makes the repository unreachable for one host, until the returned function is called.
func (w *world) hideGit(h *lab.Host) (show func()) {
	run := func(args ...string) {
		_, err := h.Exec(context.Background(), append(args, "--no-mtab", string(w.repo))...)
		must(err)
	}
	run("mount", "-t", "tmpfs", "none")
	return func() { run("umount", "--lazy") }
}

// siteStep runs a step of a site's loss and recovery. It ignores one that does not fit, as shrinking produces many.
func (w *world) siteStep(verb, option string) {
	switch s := w.sites; {
	case s == nil:
		panic(verb + ` needs real daemons, and "offsite" in the script's first line`)
	case verb == "rehearse":
		w.rehearse(option == "git-down")
	case verb == "lose-site":
		w.loseSite(option == "network")
	case verb == "restore" && s.down:
		w.restoreSite(option == "git-down")
	case verb == "return-site" && s.lost != nil:
		w.returnSite()
	}
}

// ensureCheckpoint makes a state backup unless the test knows what the newest one holds. It does not
// if the cluster made it automatically, perhaps in the middle of a step.
func (w *world) ensureCheckpoint() bool {
	s, label := w.sites, w.label
	if s.checkpoint == nil || s.checkpoint.id != s.bucket.newestState() {
		s.checkpoint = nil
		w.settle()
		if c := w.run(invocation{args: []string{"cluster", "backup", "--offsite"}}); c.exit != 0 {
			w.fail("effect", "the state cannot be backed up: %s", c.text())
		}
	}
	w.label = label
	return s.checkpoint != nil
}

const unrecoverable exemption = "a stack was changing, or has data without a backup"

// restoreOnSpare restores the checkpoint on the spare host, and compares the result with it.
func (w *world) restoreOnSpare(gitDown bool, flags ...string) (restored snapshot, backups map[string][]string) {
	s, cp := w.sites, w.sites.checkpoint
	if s.spare == nil {
		s.spare = s.addHost()
	}
	if gitDown || cp.head != w.repo.head() { // later commits would be deployed before the comparison
		w.counts[w.label+" with git down"]++
		defer w.hideGit(s.spare)()
	}
	if gitDown && s.down && cp.pulledImages {
		w.counts["restore with git and the registry down"]++
		unblock, err := s.BlockRegistry(true)
		must(err)
		defer func() { must(unblock()) }()
	}
	if cp.id != s.bucket.newestState() { // an automatic backup has come in between
		flags = append(flags, "--state", cp.id)
	}
	backups = s.bucket.newestRows()
	stacks, all := cp.recoverable(backups)
	r := w.runOn(s.spare, slices.Concat([]string{"cluster", "restore"}, s.access, []string{"--wait-for-nodes", "0s"}, flags)...)
	hosts := []*lab.Host{s.spare}
	restored = takeSnapshot(hosts)
	w.counts[w.label]++
	w.applies("restore", skipIf(r.exit != 0 && len(stacks) < len(cp.status.Stacks), unrecoverable))
	if r.exit == 0 {
		w.counts[w.label+" with exit code 0"]++
		w.checkServes(restored)
	} else if all || r.exit != api.CodeHeld && len(stacks) == len(cp.status.Stacks) {
		w.fail("restore", "the bucket has all that is needed for %v, but the exit code is %d: %s", stacks, r.exit, r.text())
		return restored, backups
	}
	restored, same := w.await(hosts, func(now snapshot) bool { return len(cp.differences(now, stacks)) == 0 })
	if w.log.WriteString(restored.summary()); !same {
		w.fail("restored revision", "%s", strings.Join(cp.differences(restored, stacks), "\n"))
	}
	for _, st := range cp.status.Stacks {
		w.applies("restored revision", skipIf(!slices.Contains(stacks, st.Name), unrecoverable))
	}
	w.checkSettings(restored)
	w.checkRestoredRows(restored, backups)
	return restored, backups
}

// checkServes verifies that each service that ran at the checkpoint has a container.
func (w *world) checkServes(restored snapshot) {
	cp := w.sites.checkpoint
	for _, c := range cp.running {
		if w.applies("exit code", skipIf(!cp.isSteady(c.stack()), "the stack was changing")) && len(restored.of(c.service())) == 0 {
			w.fail("exit code", "restore exited with 0, but %s does not run", c.service())
			return
		}
	}
}

func (w *world) checkSettings(restored snapshot) {
	cp := w.sites.checkpoint
	w.applies("restored settings")
	names := slices.Concat(sortedKeys(cp.settings), sortedKeys(restored.settings))
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		if name == "the cluster's acmeUrl" && w.label == "rehearse" {
			continue // a rehearsal orders no certificates
		}
		stack, isStack := strings.CutPrefix(name, "stack ")
		if want, got := cp.settings[name], restored.settings[name]; want != got && (!isStack || got != "" || cp.isSteady(stack)) {
			w.fail("restored settings", "%s was %s, and now is %s", name, cmp.Or(want, "absent"), cmp.Or(got, "absent"))
		}
	}
}

// checkRestoredRows verifies that a database has started only on the newest backup of its volume.
func (w *world) checkRestoredRows(restored snapshot, backups map[string][]string) {
	for _, c := range restored.running {
		known := slices.ContainsFunc(w.sites.checkpoint.volumes, func(v api.Volume) bool { return storedName(v) == c.volume })
		if c.dir == "" {
			continue
		}
		want, saved := backups[c.volume]
		switch rows := c.rows(); {
		case !w.applies("restored data", skipIf(!known, "the state backup does not list the volume"), skipIf(!c.isRunning(), "the container has ended")):
		case !saved:
			w.fail("restored data", "%s started with %v, although %s has no backup and was not released", c.service(), rows, c.volume)
		case !slices.Equal(rows, want):
			w.fail("restored data", "%s has %v, but the newest backup of %s has %v", c.service(), rows, c.volume, want)
		}
	}
}

// rehearse restores a trial copy next to production, uses it, and deletes it.
func (w *world) rehearse(gitDown bool) {
	if !w.ensureCheckpoint() {
		return
	}
	s := w.sites
	w.applies("rehearsal")
	trial, backups := w.restoreOnSpare(gitDown, "--rehearsal")
	for _, c := range trial.running {
		if c.dir != "" && !strings.HasPrefix(c.volume, "/") {
			os.WriteFile(filepath.Join(c.dir, rehearsalRow), nil, 0o644) // fails if the container has just ended
		}
	}
	if volume := trial.backedUpVolume(backups); volume != "" {
		w.runOn(s.spare, "volume", "backup", volume)
	}
	if w.runOn(s.spare, "cluster", "backup", "--offsite").exit == 0 {
		w.fail("rehearsal", "backup --offsite succeeds in a rehearsal")
	}
	w.expectSuccess(s.spare, "leave", "--force")
	if requests := s.bucket.takeWrites(s.spare); len(requests) > 0 {
		w.fail("rehearsal writes", "the rehearsal changed the bucket: %q", requests)
	}
	if left := leftovers(s.spare); len(left) > 0 {
		w.fail("rehearsal leftovers", "leave --force has left %q", left)
	}
	w.settle()
	w.checkStillRunning()
	w.check(nil)
}

// backedUpVolume returns a volume that a database runs on and that has been backed up before, or "".
func (s snapshot) backedUpVolume(backups map[string][]string) string {
	for _, v := range s.volumes {
		runs := func(c container) bool { return c.volume == storedName(v) && s.atRest(c.stack()) }
		if _, saved := backups[storedName(v)]; saved && wantsBackup(v) && slices.ContainsFunc(s.running, runs) {
			return v.ID
		}
	}
	return ""
}

// leftovers lists the containers, rows and backups that a host has.
func leftovers(h *lab.Host) (left []string) {
	for _, c := range containersOn([]*lab.Host{h}) {
		left = append(left, c.id)
	}
	filepath.WalkDir(filepath.Join(h.Dir, "data"), func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && (isRow(entry.Name()) || backupTime.MatchString(entry.Name())) {
			left = append(left, strings.TrimPrefix(path, h.Dir))
		}
		return nil
	})
	return left
}

// loseSite takes the power or the network from all nodes at once. They keep their disks.
func (w *world) loseSite(networkOnly bool) {
	w.outageStep(false)
	if !w.ensureCheckpoint() {
		return
	}
	s := w.sites
	hosts := s.hosts(w.nodes)
	s.lost, s.down = &lostSite{takeSnapshot(hosts), hosts}, true
	for _, h := range hosts {
		must(h.Cut())
	}
	for _, h := range hosts {
		if networkOnly {
			w.hideGit(h)
		} else {
			must(h.Crash())
		}
	}
	w.counts["lose-site"]++
}

// restoreSite makes the spare host production, and follows the guide until the site is complete again.
func (w *world) restoreSite(gitDown bool) {
	s := w.sites
	if s.spare != nil {
		w.counts["restore on a rehearsal's host"]++
	}
	if s.checkpoint.head != w.repo.head() || s.checkpoint.summary() != s.lost.summary() {
		w.counts["restore of a state that production had left"]++
	}
	restored, backups := w.restoreOnSpare(gitDown)
	if len(restored.status.Stacks)+len(restored.status.Sources) == 0 && len(w.findings) > 0 {
		return // there may be no cluster to continue with
	}
	site := []*lab.Host{s.spare}
	for range w.nodes[1:] {
		site = append(site, s.addHost())
		must(site[len(site)-1].Join("worker", site[0], lab.Typed(context.Background())))
	}
	s.setSite(site)
	w.client.CloseIdleConnections()
	w.nodes, w.last, w.observation = nil, nil, restored.observation
	for _, h := range site {
		w.nodes = append(w.nodes, h.Name)
	}
	w.rewind(s.checkpoint)
	s.spare, s.down, s.checkpoint = nil, false, nil
	w.finishRecovery(backups)
	w.before = observation{}
	w.cluster.starts() // the replicas of the checkpoint come back whatever the grants say
	w.cluster.stops()
	w.check(nil)
}

// finishRecovery fetches the later commits, gives up the volumes that have no backup, and removes the lost nodes.
func (w *world) finishRecovery(backups map[string][]string) {
	manager := w.sites.host("")
	for _, source := range w.status.Sources {
		w.quietly("source", "sync", source.ID)
	}
	w.settle()
	w.runOn(manager, "cluster", "restore", "--follow")
	for _, v := range w.volumeList() {
		rows, saved := backups[storedName(v)]
		switch lost := !slices.Contains(w.nodes, v.Hostname); {
		case v.Dropped != nil || v.Unrecorded:
		case lost && !saved && len(v.Services) > 0:
			w.expectSuccess(manager, "volume", "release", v.ID, "--node", v.Node, "--yes")
		case !lost:
			w.data.contents[storedName(v)] = rows // for the databases that start later
		}
	}
	var nodes []api.Node
	w.get("/v1/nodes", &nodes)
	remove := []string{"node", "rm", "--force"}
	for _, n := range nodes {
		if !slices.Contains(w.nodes, n.Hostname) {
			remove = append(remove, n.ID)
		}
	}
	w.expectSuccess(manager, remove...)
	w.settle()
}

// returnSite brings the last lost site back, where it reaches the bucket but not the other hosts.
// It cannot reach git either, so that what it should run is known. It stays on, and checkBucket watches it.
func (w *world) returnSite() {
	s, old := w.sites, w.sites.lost
	s.lost, s.returned = nil, append(s.returned, old)
	s.bucket.takeWrites(old.hosts...)
	_, err := s.Partition(old.hosts, slices.DeleteFunc(slices.Clone(s.Hosts), func(h *lab.Host) bool { return slices.Contains(old.hosts, h) }))
	must(err)
	for _, h := range old.hosts {
		if h.Booted() {
			must(h.Heal())
			continue
		}
		must(h.Boot())
		w.hideGit(h)
		s.startHost(h)
	}
	w.counts["return-site"]++
	w.useOldSite(old)
	w.settle()
	w.checkStillRunning()
	w.check(nil)
}

// useOldSite verifies that a superseded site serves, stores its backups on nodes, and reports why.
func (w *world) useOldSite(old *lostSite) {
	w.applies("old site")
	manager, missing := old.hosts[0], ""
	serves := func(now snapshot) bool {
		for _, c := range old.running {
			if missing = c.service(); old.atRest(c.stack()) && (len(now.of(missing)) == 0 || !now.atRest(c.stack())) {
				return false
			}
		}
		return now.status.Nodes == old.status.Nodes
	}
	now, held := w.await(old.hosts, serves)
	if volume := now.backedUpVolume(w.sites.bucket.newestRows()); held && volume != "" {
		for range keepVolumeBackups { // by its own records, all earlier ones have then expired
			w.expectSuccess(manager, "volume", "backup", volume)
		}
		w.counts["return-site with volume backups"]++
		now, held = w.await(old.hosts, serves)
	}
	if !held {
		w.fail("old site", "%s does not run on the old site, or its nodes are not back:\n%s%v", missing, now.summary(), now.status.Problems)
	}
	if w.runOn(manager, "cluster", "backup", "--offsite").exit == 0 {
		w.fail("superseded backup", "backup --offsite succeeds on the old site")
	}
	says := func(p api.Problem) bool { return strings.Contains(p.Text, "superseded") }
	if now, held = w.await(old.hosts, func(now snapshot) bool { return slices.ContainsFunc(now.status.Problems, says) }); !held {
		w.fail("superseded status", "the old site does not say that it was superseded: %v", now.status.Problems)
	}
}
