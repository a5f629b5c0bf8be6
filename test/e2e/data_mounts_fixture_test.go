package e2e

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/manager/api"
)

const (
	externalVolume = "shared-rows"
	declaresVolume = "declares" // an image with VOLUME /rows
	brokenVersion  = "broken"
	rowsFile       = "/rows/table"
	cellTimeout    = time.Minute

	exitRolledBack, exitInvalid, exitNeedsApproval = 2, 4, 6
)

// Values of mountTable.service that remove it.
const (
	withoutService = "-service"
	withoutStack   = "-stack"
)

// A mountTable is a cluster of two nodes with one stack for each mountKind, and a stateless one.
type mountTable struct {
	*cluster
	manager, worker *lab.Host
	cells           []*cell
	stateless       *cell

	service, version string // in git
	rows             string // the content of rowsFile
}

// A cell is one stack during one event. After its first error, the event leaves it out.
type cell struct {
	mountKind
	port     int
	err      error
	notes    []string
	approved bool // the user has approved a message that names its data, and has not seen the rows since
	retired  bool // the event has judged it, and removed its stack
}

func (c *cell) note(text string) {
	if !slices.Contains(c.notes, text) {
		c.notes = append(c.notes, text)
	}
}

func (c *cell) isNamedIn(message string) bool { return strings.Contains(message, c.data) }

// prepare begins an event. It forms a cluster unless the previous event has left one.
func (m *mountTable) prepare() {
	m.cells, m.stateless = nil, &cell{mountKind: mountKind{name: "stateless", data: "stateless/web.rows", image: declaresVolume}, port: 8100}
	for i, kind := range mountKinds {
		m.cells = append(m.cells, &cell{mountKind: kind, port: 8101 + i})
	}
	if m.Cluster != nil {
		return
	}
	var err error
	m.Cluster, err = shared.NewCluster(2)
	must(m.t, err)
	m.manager, m.worker, m.service, m.version, m.rows = m.Hosts[0], m.Hosts[1], "db", "v1", ""
	for _, version := range []string{"v1", "v2", "v3", brokenVersion} {
		config := lab.ImageConfig{Entrypoint: []string{"/app"}, Env: []string{"APP_VERSION=" + version}}
		if version == brokenVersion {
			config.Env = append(config.Env, "APP_NEEDS=/missing")
		}
		must(m.t, m.PushProgram(shared.App, "app:"+version, config))
		config.Volumes = map[string]struct{}{"/rows": {}}
		must(m.t, m.PushProgram(shared.App, declaresVolume+":"+version, config))
	}
	for _, h := range m.Hosts {
		startWithOwnMnt(m.t, h)
	}
	must(m.t, m.Form(1, lab.Typed(m.t.Context())))
	var url string
	m.repo, url, err = m.NewRepo("repo")
	must(m.t, err)
	m.untilPrints(m.manager, "2/2 nodes", "status")
	m.on(m.manager, 0, "volume", "create", externalVolume, "--node", m.worker.Name)
	m.on(m.manager, 0, "node", "pause", m.manager.Name)
	commit := m.pushAll()
	m.on(m.manager, 0, "source", "add", "--repo", url, "--branch", "main", "--yes")
	m.on(m.manager, 0, "status", "--wait", "--revision", commit, "--timeout", "3m")
	m.on(m.manager, 0, "node", "activate", m.manager.Name)

	m.writeRow()
	// A node reports the first write with a delay. If it never does, the events show what follows from that.
	_ = lab.Poll(m.t.Context(), cellTimeout, "the data is listed", func() bool {
		volumes := m.on(m.manager, 0, "volume", "ls")
		return !slices.ContainsFunc(m.cells, func(c *cell) bool { return !c.isNamedIn(volumes) })
	})
}

// startWithOwnMnt gives a host that has just booted its own /mnt, and starts its daemon.
func startWithOwnMnt(t *testing.T, h *lab.Host) {
	dir := filepath.Join(h.Dir, "mnt")
	must(t, os.MkdirAll(dir, 0o755))
	_, err := h.Exec(t.Context(), "mount", "--no-mtab", "--bind", dir, "/mnt")
	must(t, err)
	must(t, h.StartDaemon(t.Context()))
}

// report ends an event with one subtest for each cell.
func (m *mountTable) report() {
	cells := m.cells
	if len(m.stateless.notes) > 0 {
		cells = append(slices.Clone(cells), m.stateless)
	}
	for _, c := range cells {
		m.t.Run(c.name, func(t *testing.T) {
			must(t, c.err)
			t.Log(strings.Join(append(c.notes, "ok"), ", "))
		})
	}
}

func (m *mountTable) passing() []*cell {
	return slices.DeleteFunc(slices.Clone(m.cells), func(c *cell) bool { return c.err != nil || c.retired })
}

// each runs a step for all cells at once.
func (m *mountTable) each(step func(*cell) error) {
	var steps sync.WaitGroup
	for _, c := range m.passing() {
		steps.Go(func() { c.err = step(c) })
	}
	steps.Wait()
}

// await polls a claim for each cell. A replica that runs without its rows fails its cell at once.
func (m *mountTable) await(claim string, check func(*cell) error) {
	pending, last := m.passing(), map[*cell]error{}
	timeout := lab.Poll(m.t.Context(), cellTimeout, claim, func() bool {
		replicas := m.replicas()
		pending = slices.DeleteFunc(pending, func(c *cell) bool {
			if c.err = m.checkReplicas(c, replicas[c.name]); c.err != nil {
				return true
			}
			last[c] = check(c)
			return last[c] == nil
		})
		return len(pending) == 0
	})
	for _, c := range pending {
		c.err = errors.Join(timeout, last[c])
	}
}

func (m *mountTable) checkReplicas(c *cell, replicas []tableReplica) error {
	for _, r := range replicas {
		hasOwnData := c.perReplica && r.slot != "1"
		if r.rows != m.rows && !hasOwnData && !c.approved {
			return fmt.Errorf("replica %s on %s has the rows %q instead of %q, without an approval", r.slot, r.host.Name, r.rows, m.rows)
		}
	}
	return nil
}

// A tableReplica is a container as the kernel shows it.
type tableReplica struct {
	id, slot, rows string
	host           *lab.Host
}

// replicas returns the running containers by stack.
func (m *mountTable) replicas() map[string][]tableReplica {
	found := map[string][]tableReplica{}
	for _, h := range m.Hosts {
		processes, err := h.Containers()
		must(m.t, err)
		for _, p := range processes {
			pid, _, _ := strings.Cut(p.ID, ":")
			rows, rowsErr := os.ReadFile("/proc/" + pid + "/root" + rowsFile)
			environ, _ := os.ReadFile("/proc/" + pid + "/environ") // empty if the process has ended, which may also hide the rows
			_, replica, runs := strings.Cut(string(environ), "REPLICA=")
			replica, _, _ = strings.Cut(replica, "\x00")
			if stack, slot, _ := strings.Cut(replica, "."); runs && (rowsErr == nil || errors.Is(rowsErr, fs.ErrNotExist)) {
				found[stack] = append(found[stack], tableReplica{p.ID, slot, string(rows), h})
			}
		}
	}
	return found
}

func (m *mountTable) runsOn(c *cell, h *lab.Host) bool {
	return slices.ContainsFunc(m.replicas()[c.name], func(r tableReplica) bool { return r.host == h })
}

// moveStatelessTo lets the stateless service share the fate of a node.
func (m *mountTable) moveStatelessTo(h *lab.Host) {
	m.on(m.manager, 0, "node", "pause", m.manager.Name)
	if !m.runsOn(m.stateless, h) {
		m.on(m.manager, 0, "restart", m.stateless.name, "--wait")
	}
	m.until("the stateless service runs on "+h.Name, func() bool { return m.runsOn(m.stateless, h) && !m.runsOn(m.stateless, m.manager) })
	m.on(m.manager, 0, "node", "activate", m.manager.Name)
}

// get sends a request to a published port of the manager.
func (m *mountTable) get(port int, path string) (string, error) {
	client := m.Client()
	client.Timeout = time.Second // the port may still lead to a node that is gone
	return lab.Get(m.t.Context(), client, fmt.Sprintf("http://%s:%d%s", m.manager.Address, port, path))
}

func (m *mountTable) serves(c *cell) error {
	rows, err := m.get(c.port, "/file"+rowsFile)
	if err == nil && rows != m.rows {
		return fmt.Errorf("it serves %q instead of %q", rows, m.rows)
	}
	return err
}

func (m *mountTable) expectServed(when string) {
	m.await("the rows are served "+when, m.serves)
	for _, c := range m.passing() {
		c.approved = false
	}
}

func (m *mountTable) expectVersion(version string) {
	m.await(version+" serves the rows", func(c *cell) error {
		if page, err := m.get(c.port, "/"); !strings.Contains(page, "hello from "+version) {
			return fmt.Errorf("its page is %q: %w", page, err)
		}
		if c.committed == "" {
			return m.serves(c)
		}
		if file, err := m.get(c.port, "/file/"+c.committed); file != version {
			return fmt.Errorf("the file from git is %q: %w", file, err)
		}
		return m.serves(c)
	})
}

func (m *mountTable) expectServedOrWaiting() {
	m.await("the rows are served, or status reports why not", func(c *cell) error {
		problems := m.problemsOf(c)
		explains := func(p api.Problem) bool {
			return c.isNamedIn(p.Subject+p.Text) && strings.Contains(p.Text, m.worker.Name)
		}
		if at := slices.IndexFunc(problems, explains); at >= 0 && !m.runsOn(c, m.manager) {
			c.note("waits: " + problems[at].Text)
			return nil
		}
		if err := m.serves(c); err != nil {
			return fmt.Errorf("%w; its problems are %+v", err, problems)
		}
		return nil
	})
}

func (m *mountTable) status() (status api.Status) {
	output, _ := m.manager.Run(m.t.Context(), "status", "-o", "json") // the exit code reflects the cluster's health
	must(m.t, json.NewDecoder(strings.NewReader(output)).Decode(&status))
	return status
}

// problemsOf returns the problems of a cell's stack or data. It leaves out warnings, which explain no wait.
func (m *mountTable) problemsOf(c *cell) []api.Problem {
	return slices.DeleteFunc(m.status().Problems, func(p api.Problem) bool {
		return p.Kind == "WARN" || string(p.Stack) != c.name && !c.isNamedIn(p.Subject+p.Text)
	})
}

// followStatus runs the first command that status suggests for each stack that waits.
func (m *mountTable) followStatus() {
	for _, c := range m.passing() {
		if m.serves(c) == nil {
			continue
		}
		if command := firstSuggestion(m.problemsOf(c)); command != "" {
			c.note("then " + command)
			c.err = m.command(strings.Fields(command)[1:]...)
		}
	}
}

func firstSuggestion(problems []api.Problem) (command string) {
	for _, p := range problems {
		if p.Advice != nil {
			for _, option := range p.Advice.Options {
				command = cmp.Or(command, option.Command)
			}
		}
		command = cmp.Or(command, p.Command)
	}
	return command
}

func (m *mountTable) command(args ...string) error {
	if output, exit := m.manager.Run(m.t.Context(), args...); exit != 0 {
		return fmt.Errorf("gitswarm %s: exit %d\n%s", strings.Join(args, " "), exit, output)
	}
	return nil
}

// confirmed runs a command, and repeats it with --yes if it asks about the cell's data.
func (m *mountTable) confirmed(c *cell, args ...string) error {
	err := m.command(args...)
	if err == nil || !c.isNamedIn(err.Error()) {
		return err
	}
	c.note("confirmed " + args[0])
	return m.command(append(args, "--yes")...)
}

// writeRow has the first replica of each stack write one more row.
func (m *mountTable) writeRow() {
	m.rows += "r"
	m.each(func(c *cell) error {
		return m.command("exec", c.name+"/"+m.service+".1", "--", "/app", "write", rowsFile, m.rows)
	})
}

func (m *mountTable) composeFile(c *cell, service, version string) string {
	text := fmt.Sprintf("services:\n  idle: {image: %s/app:v1, deploy: {replicas: 0}}\n", m.Registry)
	if service == withoutService {
		return text
	}
	text += fmt.Sprintf(`  %s:
    image: %s/%s:%s
    environment: {REPLICA: "%s.{{.Task.Slot}}"}
    ports: ["%d:8080"]
    volumes: [%s]
    restart: always
    stop_grace_period: 1s
    healthcheck: {test: [CMD, /app, health], interval: 1h, start_period: 5m, start_interval: 300ms}
    %s
`, service, m.Registry, c.image, version, c.name, c.port, c.volumes, instant)
	return text + "volumes: {" + c.declared + "}\n"
}

// pushAll commits all stacks with the current service name and version.
func (m *mountTable) pushAll() (commit string) {
	must(m.t, m.repo.Write(map[string]string{m.stateless.name + "/compose.yaml": m.composeFile(m.stateless, "web", "v1")}))
	for _, c := range m.cells {
		files := map[string]string{c.name + "/compose.yaml": m.composeFile(c, m.service, m.version)}
		if c.committed != "" {
			files[c.name+"/"+c.committed] = m.version
		}
		if m.service == withoutStack || c.retired {
			files = map[string]string{c.name: ""}
		}
		must(m.t, m.repo.Write(files))
	}
	commit, err := m.repo.Push(m.t.Name())
	must(m.t, err)
	return commit
}

func (m *mountTable) waitFor(commit string, stack ...string) (output string, exit int) {
	return m.manager.Run(m.t.Context(), slices.Concat([]string{"status", "--wait", "--revision", commit, "--timeout", "2m"}, stack)...)
}

// deployAll is like pushAll, but approves each plan and waits until the commit is deployed.
func (m *mountTable) deployAll() {
	commit := m.pushAll()
	output, exit := m.waitFor(commit)
	for range mountKinds {
		plan := planID.FindStringSubmatch(output)
		if exit != exitNeedsApproval || plan == nil {
			break
		}
		m.noteApprovals(plan[1])
		m.on(m.manager, 0, "approve", plan[1])
		output, exit = m.waitFor(commit)
	}
	if exit != 0 {
		m.t.Errorf("the commit exits with %d:\n%s", exit, output)
	}
}

// noteApprovals records the cells whose data a plan names.
func (m *mountTable) noteApprovals(plan string) {
	for _, stack := range m.status().Stacks {
		for _, c := range m.cells {
			if stack.Problem != nil && stack.Problem.Plan == plan && c.isNamedIn(stack.Problem.Text) {
				c.approved = true
				c.note("approved")
			}
		}
	}
}
