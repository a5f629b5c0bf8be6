//go:build data

package e2e

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/seaweed"
)

// site is a cluster with a backup target. n1 is its manager and n2 a worker; n3 and n4 are empty.
type site struct {
	*cluster
	s3                        *seaweed.Server
	dir, endpoint             string
	old, worker, fresh, spare *lab.Host
}

// TestSiteIsRestoredFromTheBucket rehearses a recovery next to the running cluster, then loses the
// cluster and takes each kind of volume through the real one.
func TestSiteIsRestoredFromTheBucket(t *testing.T) {
	s := newSite(t)
	const withBackup, withoutBackup = `x-gitswarm: {backup: {schedule: "@yearly"}}`, "x-gitswarm: {backup: false}"
	const onManager = "placement: {constraints: [node.role == manager]}"
	s.deployStack("global", "mode: global, "+onManager, withBackup)
	s.deployStack("plain", onManager, withBackup)
	s.deployStack("pinned", "placement: {constraints: [node.labels.disk == ssd]}", withBackup)
	s.deployStack("cache", onManager, withoutBackup)
	s.deployStack("survivor", "placement: {constraints: [node.hostname == "+s.worker.Name+"]}", withBackup)
	s.deployStack("host", onManager, withBackup)
	state := s.backUpState()
	s.deployStack("hostlate", onManager, "")
	s.deployStack("late", onManager, withBackup) // known only to the bucket's catalog and to git
	for _, stack := range []string{"global", "plain", "pinned", "survivor", "late", "host", "hostlate"} {
		s.write(stack, "backed up")
		s.until(stack+" is backed up", func() bool {
			_, exit := s.old.Run(t.Context(), "volume", "backup", cmp.Or(directoryOf(stack), stack+"/data"))
			return exit == 0
		})
	}
	s.write("survivor", "newer")

	expect(t, "a restore next to the cluster", s.restore(s.fresh, 1), "is still running")
	s.rehearse(state)

	must(t, s.old.Wipe())
	must(t, s.worker.Crash())
	unblockGit, err := s.BlockGit(true)
	must(t, err)
	must(t, s.fresh.Crash())
	s.fresh.Move(s.old.Address) // where the worker looks for its manager
	s.boot(s.fresh)
	output := s.restore(s.fresh, 6, "--state", state, "--wait-for-nodes", "0s")
	expect(t, "the recovery", output, "plain/data: restored from backup", "gitswarm volume abandon cache/data",
		"service pinned/app needs a node with node.labels.disk", "volume late/data is not restored", "volume survivor/data is not restored")
	s.expectNote(s.fresh, "plain", "backed up")
	s.expectNote(s.fresh, "global", "backed up")
	s.expectNote(s.fresh, "host", "backed up")
	for _, stack := range []string{"pinned", "cache"} {
		if _, exit := s.fresh.Run(t.Context(), "exec", stack+"/app", "--", "true"); exit == 0 {
			t.Errorf("%s started without its data", stack)
		}
	}

	s.fresh.Kill()
	must(t, s.fresh.StartDaemon(t.Context()))
	s.boot(s.worker)
	s.expectNote(s.fresh, "survivor", "newer")
	must(t, unblockGit())
	s.expectNote(s.fresh, "late", "backed up")
	s.expectNote(s.fresh, "hostlate", "backed up")
	must(t, s.spare.Join("worker", s.fresh, lab.Typed(t.Context())))
	s.on(s.fresh, 0, "node", "label", s.spare.Name, "disk=ssd")
	s.on(s.fresh, 0, "volume", "release", "cache/data")
	expect(t, "the finished recovery", s.on(s.fresh, 0, "restore", "--follow"), "6 of 8 volumes restored")
	s.expectNote(s.fresh, "pinned", "backed up")
	s.restoreAsFile(s.backUpStateOn(s.fresh))
}

func newSite(t *testing.T) *site {
	onHosts.take(t)
	s := &site{cluster: &cluster{hosts: &hosts{}, t: t}, dir: t.TempDir()}
	t.Cleanup(func() {
		if t.Failed() {
			s.explain()
		}
		must(t, s.close())
	})
	var err error
	s.Cluster, err = shared.NewCluster(4)
	must(t, err)
	s.old, s.worker, s.fresh, s.spare = s.Hosts[0], s.Hosts[1], s.Hosts[2], s.Hosts[3]
	must(t, s.PushSoftware(t.Context(), "redis")) // for its shell
	s.s3, err = seaweed.Start(t.Context(), seaweed.Config{Dir: s.dir})
	must(t, err)
	t.Cleanup(s.s3.Stop)
	address, stop, err := s.Forward(strings.TrimPrefix(s.s3.Endpoint, "http://"))
	must(t, err)
	t.Cleanup(stop)
	s.endpoint = "http://" + address
	for _, h := range s.Hosts {
		s.start(h)
	}
	s.on(s.old, 0, "init", "--advertise", s.old.Address)
	must(t, s.worker.Join("worker", s.old, lab.Typed(t.Context())))
	s.on(s.old, 0, "node", "label", s.old.Name, "disk=ssd")
	var url string
	s.repo, url, err = s.NewRepo("repo")
	must(t, err)
	_, err = s.repo.Push("begin")
	must(t, err)
	s.on(s.old, 0, "source", "add", "--repo", url, "--branch", "main", "--poll", "2s", "--yes")
	s.on(s.old, 0, "backup-target", "add", "offsite", "s3://backups/site", "--endpoint", s.endpoint,
		"--credentials-file", s.file("credentials", strings.Join(s.s3.Env(), "\n")))
	s.file("key", "# a comment, as age-keygen writes it\n"+s.on(s.old, 0, "backup-target", "key", "offsite"))
	s.until("the state is backed up without a command", func() bool { return len(s.objects("state/")) > 0 })
	return s
}

func (s *site) file(name, content string) string {
	path := filepath.Join(s.dir, name)
	must(s.t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

func (s *site) objects(dir string) []string {
	keys, err := s.s3.Keys(s.t.Context(), seaweed.Bucket, "site/"+dir)
	must(s.t, err)
	return keys
}

func (s *site) boot(h *lab.Host) {
	must(s.t, h.Boot())
	s.start(h)
}

// start gives a host its own empty /mnt, and starts its daemon.
func (s *site) start(h *lab.Host) {
	_, err := h.Exec(s.t.Context(), "mount", "-t", "tmpfs", "tmpfs", "/mnt")
	must(s.t, err)
	must(s.t, h.StartDaemon(s.t.Context()))
}

// directoryOf returns the host directory that has a stack's data, or "" if a named volume has it.
func directoryOf(stack string) string {
	if strings.HasPrefix(stack, "host") {
		return "/mnt/" + stack
	}
	return ""
}

func (s *site) deployStack(stack, deploy, extension string) {
	s.t.Helper()
	must(s.t, s.repo.Write(map[string]string{stack + "/compose.yaml": fmt.Sprintf(`services:
  app:
    image: %s/redis:debian
    entrypoint: [sleep, 1d]
    init: true
    volumes: ["%s:/data"]
    deploy: {update_config: {monitor: 0s}, %s}
    %s
volumes: {data: }
`, s.Registry, cmp.Or(directoryOf(stack), "data"), deploy, extension)}))
	commit, err := s.repo.Push(stack)
	must(s.t, err)
	s.on(s.old, 0, "status", "--wait", "--revision", commit, "--timeout", "4m")
}

func (s *site) write(stack, note string) {
	s.t.Helper()
	s.until("a note is written to "+stack, func() bool {
		_, exit := s.old.Run(s.t.Context(), "exec", stack+"/app", "--", "sh", "-c", "echo "+note+" >/data/note")
		return exit == 0
	})
}

// expectNote waits for a service to run. Its first container must already have the note.
func (s *site) expectNote(manager *lab.Host, stack, want string) {
	s.t.Helper()
	var note string
	s.until(stack+" runs", func() bool {
		var exit int
		note, exit = manager.Run(s.t.Context(), "exec", stack+"/app", "--", "sh", "-c", "cat /data/note; true")
		return exit == 0
	})
	if strings.TrimSpace(note) != want {
		s.t.Errorf("%s has the note %q, want %q", stack, note, want)
	}
}

func (s *site) backUpState() string { return s.backUpStateOn(s.old) }

// backUpStateOn backs up the state and returns the backup's ID.
func (s *site) backUpStateOn(manager *lab.Host) string {
	_, name, _ := strings.Cut(s.on(manager, 0, "backup", "--offsite"), "state/")
	return name[:len("20060102-150405")]
}

func (s *site) restore(h *lab.Host, exit int, flags ...string) string {
	s.t.Helper()
	return s.on(h, exit, append([]string{"restore", "s3://backups/site", "--endpoint", s.endpoint,
		"--credentials-file", filepath.Join(s.dir, "credentials"), "--key-file", filepath.Join(s.dir, "key")}, flags...)...)
}

// rehearse restores a trial copy, which must change neither the bucket nor the original cluster.
func (s *site) rehearse(state string) {
	before := s.objects("volumes/")
	expect(s.t, "the list of states", s.restore(s.spare, 0, "--list"), state)
	s.restore(s.spare, 6, "--rehearsal", "--wait-for-nodes", "0s")
	s.expectNote(s.spare, "plain", "backed up")
	if _, err := s.spare.Exec(s.t.Context(), "test", "!", "-e", "/mnt/host/note"); err != nil {
		s.t.Errorf("the rehearsal has restored a host directory: %v", err)
	}
	s.spare.Run(s.t.Context(), "volume", "backup", "plain/data")
	s.on(s.spare, 1, "backup", "--offsite")
	if after := s.objects("volumes/"); len(before) == 0 || !slices.Equal(before, after) {
		s.t.Errorf("the rehearsal changed the bucket from %q to %q", before, after)
	}
	s.expectNote(s.old, "survivor", "newer")
	s.on(s.spare, 0, "leave", "--force")
}

// restoreAsFile restores a downloaded state object on a wiped host.
func (s *site) restoreAsFile(state string) {
	data, err := s.s3.Get(s.t.Context(), seaweed.Bucket, s.objects("state/" + state)[0])
	must(s.t, err)
	must(s.t, s.fresh.Wipe())
	s.boot(s.fresh)
	s.on(s.fresh, 0, "restore", s.file("state.gsb", string(data)), "--key-file", filepath.Join(s.dir, "key"))
	s.expectNote(s.fresh, "pinned", "backed up")
}
