package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// released is a host that runs the current daemon on the data directory of a released version.
type released struct {
	*lab.Host
	t    *testing.T
	c    *lab.Cluster
	want map[string]any    // JSON output of that version, by command
	logs map[string]string // what the containers had written when the archive was made, by volume
}

// releasedTimeout limits each step. All archives start their containers at the same time.
const releasedTimeout = 3 * time.Minute

// TestReleasedDataDirectoriesOpen boots from the data directories of released versions. All cluster
// state must be present, containers must restart, and deployments must work.
func TestReleasedDataDirectoriesOpen(t *testing.T) {
	if runtime.GOARCH != "amd64" {
		t.Skip("the images in the archives are for amd64")
	}
	archives, err := filepath.Glob("testdata/released/*.tar.gz")
	must(t, err)
	if len(archives) == 0 {
		t.Fatal("no archives in testdata/released")
	}
	onHosts.take(t)
	awaitClosedWindow()
	c, err := shared.NewCluster(len(archives))
	must(t, err)
	t.Cleanup(func() { must(t, c.Close()) })
	for i, archive := range archives {
		t.Run(strings.TrimSuffix(filepath.Base(archive), ".tar.gz"), func(t *testing.T) {
			t.Parallel()
			r := &released{Host: c.Hosts[i], t: t, c: c}
			t.Cleanup(func() {
				if t.Failed() {
					t.Logf("end of the daemon log:\n%s", r.Log(6000))
				}
			})
			r.open(archive)
			r.expectContainers()
			r.expectState()
			r.expectTokens()
			if r.has("wiki.git") {
				r.expectKeys()
				r.expectHeldCommit()
				r.expectRestore("wiki/index")
			} else if r.has("mail.git") {
				r.expectRestore("mail/data")
			}
			if r.has("docs.git") {
				r.expectMounts()
			}
			if r.has("ledger.git") {
				r.expectRecords()
			}
			r.expectDeployments()
		})
	}
}

// awaitClosedWindow waits if the deployment window of the stack "wiki" is open or about to open,
// because its held commit would be deployed. It opens for a minute each week.
func awaitClosedWindow() {
	const week = 7 * 24 * time.Hour
	closes := time.Date(2026, 12, 26, 18, 1, 0, 0, time.UTC) // Sunday at 03:01 in Tokyo
	if left := week - time.Since(closes)%week; left < time.Minute+releasedTimeout {
		time.Sleep(left)
	}
}

// open unpacks the archive and starts the registry and the daemon.
func (r *released) open(archive string) {
	r.t.Helper()
	text, err := os.ReadFile(strings.TrimSuffix(archive, ".tar.gz") + ".json")
	must(r.t, err)
	must(r.t, json.Unmarshal(text, &r.want))
	archive, err = filepath.Abs(archive)
	must(r.t, err)
	shell(r.t, r.Dir, "tar", "--numeric-owner", "-xzf", archive)
	r.relocate()
	r.logs = make(map[string]string)
	for volume := range startupOutput {
		if text := r.log(volume); text != "" {
			r.logs[volume] = text
		}
	}
	must(r.t, os.WriteFile(r.srv("registry.yml"), []byte("version: 0.1\nlog: {level: error, accesslog: {disabled: true}}\nstorage: {filesystem: {rootdirectory: /srv/registry}}\nhttp: {addr: 127.0.0.1:5000}\n"), 0o600))
	for _, command := range [][]string{{"hostname", "node1"}, {"mount", "--no-mtab", "--bind", r.srv(), "/srv"}} {
		_, err := r.Exec(r.t.Context(), command...)
		must(r.t, err)
	}
	_, err = r.Spawn("registry", nil, "docker-registry", "serve", "/srv/registry.yml")
	must(r.t, err)
	must(r.t, r.StartDaemon(r.t.Context(), "--listen", "127.0.0.1:2377", "--api-listen", "127.0.0.1:2380", "--label", "rack=r1"))
	if key, err := os.Open(r.srv("unlock.key")); err == nil {
		defer key.Close()
		if output, exit := r.RunWith(r.t.Context(), key, "unlock"); exit != 0 {
			r.t.Fatalf("unlock: exit %d: %s", exit, output)
		}
	}
}

// relocate adapts containerd's store to the data directory's new path, from which the daemon
// derives its containerd namespace. It would otherwise not find the release's images and containers.
// Both names have the same length, so they can be replaced in the bbolt files.
func (r *released) relocate() {
	r.t.Helper()
	data := filepath.Join(r.Dir, "data")
	must(r.t, os.Symlink(data, r.srv("gitswarm"))) // the containers' mounts have the old path
	bundles := filepath.Join(data, "containerd", "io.containerd.runtime.v2.task")
	namespaces, err := os.ReadDir(bundles)
	must(r.t, err)
	from, to := namespaces[0].Name(), filepath.Base(r.GroupsOf(""))
	must(r.t, os.Rename(filepath.Join(bundles, from), filepath.Join(bundles, to)))
	for _, name := range []string{"io.containerd.metadata.v1.bolt/meta.db", "io.containerd.snapshotter.v1.overlayfs/metadata.db"} {
		path := filepath.Join(data, "containerd", name)
		db, err := os.ReadFile(path)
		must(r.t, err)
		must(r.t, os.WriteFile(path, bytes.ReplaceAll(db, []byte(from), []byte(to)), 0o600))
	}
}

// srv returns the real path of a file under the host's /srv.
func (r *released) srv(path ...string) string {
	return filepath.Join(append([]string{r.Dir, "srv"}, path...)...)
}

// has reports whether the archive has a file under /srv. Later releases have more repositories.
func (r *released) has(name string) bool {
	_, err := os.Stat(r.srv(name))
	return err == nil
}

// logPath returns the file in a volume to which each container appends when it starts.
func (r *released) logPath(volume string) string {
	return filepath.Join(r.Dir, "data", "volumes", volume, "_data", "log")
}

func (r *released) log(volume string) string {
	text, _ := os.ReadFile(r.logPath(volume)) // callers report missing content
	return string(text)
}

// wait runs a command with --wait.
func (r *released) wait(args ...string) {
	r.t.Helper()
	r.run(append(args, "--wait", "--timeout", releasedTimeout.String())...)
}

func (r *released) run(args ...string) string {
	r.t.Helper()
	output, exit := r.Run(r.t.Context(), args...)
	if exit != 0 {
		r.t.Fatalf("gitswarm %s: exit %d\n%s", strings.Join(args, " "), exit, output)
	}
	return output
}

// expectState compares command output with the output recorded from the released version.
func (r *released) expectState() {
	r.t.Helper()
	var missing []string
	pending := maps.Clone(r.want)
	err := lab.Poll(r.t.Context(), releasedTimeout, "all recorded state is present", func() bool {
		missing = nil
		for command, want := range pending {
			output, exit := r.Run(r.t.Context(), append(strings.Fields(command), "-o", "json")...)
			got, err := decodeJSON(warningLine.ReplaceAllString(output, ""))
			if exit > 2 || err != nil { // 1 and 2 report problems with stacks
				missing = append(missing, fmt.Sprintf("%s: exit %d, %v: %s", command, exit, err, output))
				continue
			}
			lacks := missingFrom(command, want, got)
			if missing = append(missing, lacks...); len(lacks) == 0 {
				delete(pending, command)
			}
		}
		return len(missing) == 0
	})
	if err != nil {
		r.t.Fatalf("%v:\n%s", err, strings.Join(missing, "\n"))
	}
}

// warningLine matches what a command prints to standard error, as when the recorded bucket no longer exists.
var warningLine = regexp.MustCompile(`(?m)^warning: .*\n`)

// decodeJSON decodes a single JSON value, or a stream of values as a list.
func decodeJSON(text string) (any, error) {
	var all []any
	for decoder := json.NewDecoder(strings.NewReader(text)); decoder.More(); {
		var one any
		if err := decoder.Decode(&one); err != nil {
			return nil, err
		}
		all = append(all, one)
	}
	if len(all) == 1 {
		return all[0], nil
	}
	return all, nil
}

// missingFrom describes the parts of the expected value that the actual value lacks. Extra object
// fields and list elements are allowed.
func missingFrom(at string, want, got any) (missing []string) {
	switch want := want.(type) {
	case map[string]any:
		fields, _ := got.(map[string]any)
		for name, value := range want {
			missing = append(missing, missingFrom(at+"."+name, value, fields[name])...)
		}
		return missing
	case []any:
		list, _ := got.([]any)
		for _, value := range want {
			missing = append(missing, missingElement(at, value, list)...)
		}
		return missing
	}
	if want != got {
		return []string{fmt.Sprintf("%s: was %v, is %v", at, want, got)}
	}
	return nil
}

// missingElement finds the list element that is closest to the expected value, and describes what
// that element lacks.
func missingElement(at string, want any, list []any) []string {
	best := []string{fmt.Sprintf("%s: %v is gone", at, want)}
	for i, got := range list {
		missing := missingFrom(at, want, got)
		if len(missing) == 0 {
			return nil
		}
		if i == 0 || len(missing) < len(best) {
			best = missing
		}
	}
	return best
}

// startupOutput has a pattern for what a container appends to its volume when it starts: its secrets
// and configs, and in the stacks "wiki" and "wiki-staging" its environment and a file of its image.
var startupOutput = map[string]string{
	"shop/data":          `golden-password\n`,
	"blog/posts":         `first title`,
	"mail/data":          `golden-age\ngolden-external\n`,
	"wiki/index":         `golden-built\n`,
	"wiki/pages":         `.*EDITION=one\x00GREETING=Grüße, 世界\x00LEVEL=second\x00.*golden-\$variablegolden-pushed\n`,
	"wiki-staging/pages": `.*EDITION=two\x00GREETING=hello\x00LEVEL=staging\x00.*golden-staginggolden-pushed\n`,
}

// containers returns the first process of each container, as the kernel reports it.
func (r *released) containers() []lab.Process {
	found, err := lab.Processes("/tiny", r.Dir)
	must(r.t, err)
	return slices.DeleteFunc(found, func(p lab.Process) bool { return !p.First })
}

// expectContainers checks that the containers run again, with their data, secrets and configs.
func (r *released) expectContainers() {
	r.t.Helper()
	containers, volumes := 6, 2
	switch {
	case r.has("ledger.git"):
		containers, volumes = 20, 6
	case r.has("docs.git"):
		containers, volumes = 16, 6
	case r.has("wiki.git"):
		containers, volumes = 11, 6
	case r.has("mail.git"):
		containers, volumes = 7, 3
	}
	if len(r.logs) != volumes {
		r.t.Fatalf("the archive has data in %v, want %d volumes", slices.Sorted(maps.Keys(r.logs)), volumes)
	}
	err := lab.Poll(r.t.Context(), releasedTimeout, fmt.Sprint(containers, " containers run again"), func() bool {
		return len(r.containers()) == containers
	})
	if err != nil {
		status, _ := r.Run(r.t.Context(), "status")
		tasks, _ := r.Run(r.t.Context(), "ps")
		r.t.Fatalf("%v: found %v\n%s\n%s", err, r.containers(), status, tasks)
	}
	for volume, old := range r.logs {
		r.expectAppended(volume, old, startupOutput[volume])
	}
}

// expectAppended waits until a volume has its old content, followed by a match of the pattern.
func (r *released) expectAppended(volume, old, pattern string) {
	r.t.Helper()
	want := regexp.MustCompile("^" + regexp.QuoteMeta(old) + pattern + "$")
	err := lab.Poll(r.t.Context(), releasedTimeout, volume+" has its old content and the container's new output", func() bool {
		return want.MatchString(r.log(volume))
	})
	if err != nil {
		r.t.Fatalf("%v: got %q, want %q followed by %s", err, r.log(volume), old, pattern)
	}
}

// expectKeys checks the values in the key-value store. It then reads from a container's network
// namespace its stack's key, and that of another stack, which needs a stored grant.
func (r *released) expectKeys() {
	r.t.Helper()
	want, err := os.ReadFile(r.srv("keys.json"))
	must(r.t, err)
	if got := r.run("kv", "export", "wiki"); strings.TrimSpace(got) != strings.TrimSpace(string(want)) {
		r.t.Errorf("gitswarm kv export wiki printed\n%s\nwant\n%s", got, want)
	}

	containers := r.containers()
	i := slices.IndexFunc(containers, func(p lab.Process) bool { return strings.HasPrefix(p.Hostname, "wiki-staging-db-") })
	if i < 0 {
		r.t.Fatalf("wiki-staging/db is not among %v", containers)
	}
	pid, _, _ := strings.Cut(containers[i].ID, ":")
	const get = `exec 3<>/dev/tcp/127.0.0.1/8500 && printf 'GET /v1/kv/%s HTTP/1.0\r\n\r\n' "$0" >&3 && cat <&3`
	for key, value := range map[string]string{"config/color?raw": "golden-green", "config/color?raw&dc=wiki": "golden-blue"} {
		var response []byte
		err := lab.Poll(r.t.Context(), releasedTimeout, "a container reads "+key, func() bool {
			cmd := exec.CommandContext(r.t.Context(), "nsenter", "--target", pid, "--net", "bash", "-c", get, key)
			response, _ = cmd.CombinedOutput() // the output has the error
			return strings.HasSuffix(string(response), "\r\n\r\n"+value)
		})
		if err != nil {
			r.t.Fatalf("%v: got %q, want %q", err, response, value)
		}
	}
}

// expectHeldCommit deploys the commit that waits for its deployment window. It needs the stored
// variables, the grant of a capability, and images that are in no registry.
func (r *released) expectHeldCommit() {
	r.t.Helper()
	r.wait("expedite", "wiki", "--reason", "test")
	first := startupOutput["wiki/pages"]
	r.expectAppended("wiki/pages", r.logs["wiki/pages"], first+strings.Replace(first, "EDITION=one", "EDITION=two", 1))
}

// expectRestore restores the release's backup of a volume. A volume that had an identity keeps its
// UID and gets the next generation.
func (r *released) expectRestore(volume string) {
	r.t.Helper()
	type identity struct {
		ID, UID    string
		Generation int
	}
	identityOf := func() identity {
		var all []identity
		must(r.t, json.Unmarshal([]byte(r.run("volume", "ls", "-o", "json")), &all))
		return all[slices.IndexFunc(all, func(v identity) bool { return v.ID == volume })] // expectState has found it
	}
	before := identityOf()
	must(r.t, os.WriteFile(r.logPath(volume), []byte("written after the backup\n"), 0o644))
	r.run("volume", "restore", volume)
	r.expectAppended(volume, "", "("+startupOutput[volume]+")+")
	if after := identityOf(); r.has("wiki.git") && after != (identity{volume, before.UID, before.Generation + 1}) {
		r.t.Errorf("the restore changed %+v to %+v, want the same UID and the next generation", before, after)
	}
}

// expectMounts checks what the containers of the stack "docs" see. No container writes the marks, so
// an empty volume would lack them. It then rolls the mounted directory back.
func (r *released) expectMounts() {
	r.t.Helper()
	expectEdition := func(edition string) {
		for path, want := range map[string]string{
			"site/current": edition, "site/.htaccess": "golden-dotfile", "site/.well-known/größe": "golden-nested",
			"site/key.age": "golden-sealed", "cache/mark": "golden-anonymous",
		} {
			r.expectFile("docs-web-1", path, want)
		}
	}
	expectEdition("two")
	for _, slot := range []string{"1", "2", "3"} {
		r.expectFile("docs-peer-"+slot, "data/mark", "golden-"+slot)
	}
	r.expectFile("docs-store-1", "data/mark", "golden-renamed")
	r.wait("rollback", "docs")
	expectEdition("one")
}

// fact returns something that the release printed when it made the stacks "ledger" and "notes".
func (r *released) fact(name string) string {
	r.t.Helper()
	text, err := os.ReadFile(r.srv("format5", name))
	must(r.t, err)
	return strings.TrimSpace(string(text))
}

// expectRecords uses the release's change records, plan ID, generated variables, preview and host directory.
func (r *released) expectRecords() {
	r.t.Helper()
	r.expectFile("spool-filer-1", "data/mark", "golden-host")
	r.expectFile("pr-7-ledger-web-1", "data/mark", strings.ReplaceAll(r.fact("seed"), " ", "\n")+"\ngolden-review")

	r.expectFile("notes-desk-1", "data/mark", "golden-page")
	r.wait("approve", r.fact("plan"))

	r.wait("rollback", "ledger", r.fact("first")) // its commit has another change, with LEVEL=second
	r.expectFile("ledger-web-1", "data/mark", "golden-row")
	password, key, _ := strings.Cut(r.fact("generated"), " ")
	r.run("exec", "ledger/web", "--", "/tiny", "append", "/data/log", "/proc/self/environ")
	env := strings.Split(r.log("ledger/rows"), "\x00")
	for _, want := range []string{"LEVEL=first", "DB_PASSWORD=" + password, "SIGNING_KEY=" + key} {
		if !slices.Contains(env, want) {
			r.t.Errorf("after the rollback, the environment of ledger/web is %q, want %s in it", env, want)
		}
	}
}

// expectFile waits until a replica sees a file with one line.
func (r *released) expectFile(replica, path, want string) {
	r.t.Helper()
	var got []byte
	err := lab.Poll(r.t.Context(), releasedTimeout, replica+" sees "+path, func() bool {
		for _, p := range r.containers() {
			if strings.HasPrefix(p.Hostname, replica) {
				pid, _, _ := strings.Cut(p.ID, ":")
				got, _ = os.ReadFile(filepath.Join("/proc", pid, "root", path)) // the container may have stopped
			}
		}
		return string(got) == want+"\n"
	})
	if err != nil {
		r.t.Fatalf("%v: got %q, want %q", err, got, want)
	}
}

// tokensExpiry is when the tokens in the archives expire.
var tokensExpiry = time.Date(2028, 12, 20, 0, 0, 0, 0, time.UTC)

func (r *released) expectTokens() {
	r.t.Helper()
	if time.Now().After(tokensExpiry) {
		return
	}
	pin := regexp.MustCompile(`sha256:[0-9a-f]{64}`).FindString(r.run("cluster", "inspect", "-o", "json"))
	as := func(user string, args ...string) (string, error) {
		token, err := os.ReadFile(r.srv("token." + user))
		must(r.t, err)
		return r.Exec(r.t.Context(), append([]string{"env", "GITSWARM_HOST=https://127.0.0.1:2380", "GITSWARM_CA_PIN=" + pin,
			"GITSWARM_TOKEN=" + strings.TrimSpace(string(token)), r.c.Bin}, args...)...)
	}
	for _, user := range []string{"ana", "pipeline", "guest", "root"} {
		if _, err := as(user, "node", "ls"); err != nil {
			r.t.Errorf("the token of %s: %v", user, err)
		}
	}
	if r.has("token.dana") {
		if tasks, err := as("dana", "ps"); err != nil || !strings.Contains(tasks, "wiki-staging/") || strings.Contains(tasks, "wiki/") {
			r.t.Errorf("a token for the environment staging must see only its tasks: %v\n%s", err, tasks)
		}
	}
}

// expectDeployments completes the pending deployments, deploys a new commit, and rolls back to the
// first revision, which exists only in the data directory.
func (r *released) expectDeployments() {
	r.t.Helper()
	r.run("resume", "news")
	r.wait("status", "news")
	output, _ := r.Run(r.t.Context(), "status") // exits with 1 because stacks have problems
	r.run("approve", regexp.MustCompile(`\bp-[0-9a-f]{8,}\b`).FindString(output))
	r.wait("status", "tools")

	repo := &lab.Repo{Bare: r.srv("stacks.git"), Work: filepath.Join(r.Dir, "work")}
	shell(r.t, r.Dir, "git", "clone", "--quiet", repo.Bare, repo.Work)
	compose, err := os.ReadFile(filepath.Join(repo.Work, "shop/compose.yaml"))
	must(r.t, err)
	fixed := strings.Replace(string(compose), "[fail]", "[run, /data/log, /settings]", 1)
	must(r.t, repo.Write(map[string]string{"shop/compose.yaml": fixed + "# mended\n"}))
	commit, err := repo.Push("shop: mend it")
	must(r.t, err)
	r.wait("status", "shop", "--revision", commit)

	var history []struct{ Revision string }
	must(r.t, json.Unmarshal([]byte(r.run("history", "shop", "-o", "json")), &history))
	_, first, _ := strings.Cut(history[len(history)-1].Revision, ":")
	r.wait("rollback", "shop", first)
}
