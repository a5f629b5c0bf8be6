package operations

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/manager/api"
)

// world plays one script: it holds the cluster, the user's files, and what the user knows and expects.
type world struct {
	cluster cluster
	client  *http.Client
	dir     string
	local   bool // the user works with up and down instead of git

	checkedOut []string // the files that checkout wrote last

	nodes []string // of production; the first ones are its managers
	down  []string // workers without power that are still in the cluster, and not in nodes
	sites *sites   // nil without a backup target
	pace  pace

	losses map[string]int // how often each node has lost its power

	buckets       map[string]*bucket // by the name of their target
	targets       map[string]bool    // those that the cluster has now
	defaultTarget string
	nodeBackups   map[string][]string // the rows in each file that a node has stored, by its content

	managers int
	forge    *forge // nil if the repository is a local one
	visitor  *visitor
	previews *previews // nil unless the repository enables them

	separation *separation // nil unless the script has the header "environments"

	repo       bareRepo
	tree, git  repository            // the working tree, and what was pushed
	previous   repository            // the commit before git
	commits    map[string]repository // by ID
	names      map[string][]string   // all STACK/NAMEs that a service has had, by its id
	roles      map[string]role       // likewise
	ciphertext string

	observation             // after the last step
	before      observation // after the one before it
	last        *command    // the last command that the user typed
	overlap     *overlap    // nil unless another command runs during this step

	advised  bool         // the command is the first that status offers for lost data
	hurrying bool         // this step does not wait for the cluster
	hurried  *observation // the last rest, if a step has not waited since

	pushes    []*push
	parents   map[string]string // by commit
	outcomes  map[string]string // the final ones that history has shown
	planned   map[string]stack  // the contents that each plan ID was shown for
	withdrawn map[string]bool   // domains that a commit has removed
	reviewed  string            // the plan that was pending at the last rest

	outage     bool
	noSecret   bool                         // api_key was removed
	moving     string                       // the version that the tag "moving" refers to
	grants     map[string]bool              // stacks that may run privileged containers
	dataGrants map[string]bool              // "TARGET RULE RECEIVER"
	storedAs   map[string]string            // the name on disk of the volume that last had each name
	variables  map[string]map[string]string // that the user stored, by stack
	passwords  map[string]string            // that must stay in the containers of a stack
	proven     map[string]string            // the inputs with which a stack was last seen healthy
	specs      map[string][]string          // of the containers that a service was last seen with
	zones      map[string]string            // the label of each node
	groups     map[string]string            // the quorum group that each service was last seen in
	data       data
	hold       migrationHold

	reviews        map[string]*review // by plan ID
	secondWriters  []secondWriter
	stoppedHealthy map[string]bool // whether a stack was healthy when it was last stopped

	script   []string
	label    string // what the current step is, without its arguments
	findings []finding
	counts   map[string]int // of rare events
	checks   checkCounts
	log      strings.Builder
}

// pace sets how long a cluster must be unchanged before the checks run.
type pace struct {
	poll, calm time.Duration
	degraded   time.Duration // if replicas are missing
	busy       time.Duration // if status reports work in progress; also the timeout of --wait
}

// observation is the state of a cluster at rest.
type observation struct {
	status  api.Status
	running []container // of production
}

// finding is a check that failed.
type finding struct {
	kind   string // the check and the operation; shrinking preserves it
	text   string
	step   int // how many lines of the script had run
	logged int // bytes of the log
}

func newWorld(c cluster, dir, header string, p pace) *world {
	w := &world{
		cluster: c, dir: dir, pace: p, script: []string{header}, repo: newBareRepo(filepath.Join(dir, "stacks.git")), moving: "1",
		commits: map[string]repository{}, names: map[string][]string{}, grants: map[string]bool{},
		variables: map[string]map[string]string{}, passwords: map[string]string{}, proven: map[string]string{},
		specs: map[string][]string{}, reviews: map[string]*review{}, data: newData(), counts: map[string]int{},
		losses: map[string]int{}, zones: map[string]string{}, groups: map[string]string{}, checks: checkCounts{}, stoppedHealthy: map[string]bool{},
		parents: map[string]string{}, outcomes: map[string]string{}, planned: map[string]stack{},
		buckets: map[string]*bucket{}, targets: map[string]bool{}, dataGrants: map[string]bool{}, storedAs: map[string]string{},
		roles:       map[string]role{},
		nodeBackups: map[string][]string{}, withdrawn: map[string]bool{}, managers: managersOf(header), visitor: startVisitor(c, nil, nil),
	}
	w.nodes, w.local = parseHeader(header)
	if hasPreviews(header) {
		w.previews = newPreviews()
	}
	if hasEnvironments(header) {
		w.separation = newSeparation(w)
	}
	w.tree, w.git, w.previous = w.tree.clone(), w.tree.clone(), w.tree.clone()
	w.client = newClient(c.dial)
	w.setOutage(false)
	return w
}

func (w *world) close() { w.visitor.leave() }

func newClient(dial func(context.Context) (net.Conn, error)) *http.Client {
	return &http.Client{Transport: &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) },
	}}
}

// isOffsite reports whether the first line of a script asks for a backup target.
func isOffsite(header string) bool { return strings.HasSuffix(header, " offsite") }

// parseHeader reads the first line of a script: "nodes N" with its options, or "local".
func parseHeader(header string) (nodes []string, local bool) {
	n := 1
	fmt.Sscanf(header, "nodes %d", &n)
	for i := range n {
		nodes = append(nodes, fmt.Sprint("n", i+1))
	}
	return nodes, header == "local"
}

func (w *world) logf(format string, args ...any) {
	fmt.Fprintf(&w.log, format+"\n", args...)
	if *logsFlag { // a sequence that hangs never prints its transcript
		fmt.Printf(format+"\n", args...)
	}
}

func (w *world) fail(check, format string, args ...any) {
	kind, text := check+" after "+w.label, fmt.Sprintf(format, args...)
	w.logf("FAILED %s: %s", kind, text)
	w.findings = append(w.findings, finding{kind, text, len(w.script), w.log.Len()})
}

// done reports whether the sequence should end.
func (w *world) done() bool { return len(w.findings) > 0 && !*keepGoingFlag }

// step runs one line of a script, waits for the cluster to come to rest, and runs the checks.
func (w *world) step(line string) {
	w.script = append(w.script, line)
	w.logf("%s > %s", time.Now().Format("04:05.0"), line)
	words := strings.Fields(line)
	if w.sites != nil && w.sites.down && words[0] != "restore" {
		return // there is no cluster
	}
	if w.separation != nil {
		w.separation.act(words)
		return
	}
	w.act(words)
	unchecked := w.overlap != nil || w.hurried != nil
	if unchecked && words[0] != "meanwhile" && words[0] != "hurry" { // the step itself did nothing
		w.settle()
		w.check(nil)
	}
}

func (w *world) act(words []string) {
	words = append(words, "", "")
	verb, first, second := words[0], words[1], words[2]
	words = words[:len(words)-2]
	if w.label = verb; first == "DBNODE" {
		first = w.databaseNode()
	}
	w.noteOffers()
	switch verb {
	case "edit":
		w.edit(words[1:])
	case "hurry":
		w.hurry(first, words[2:])
	case "force-push":
		w.forcePush(words[1:])
	case "commit", "deploy":
		w.edit(words[1:])
		w.commit(words[1:])
	case "gitswarm":
		w.run(invocation{args: words[1:]})
	case "on":
		w.run(invocation{node: first, args: words[min(3, len(words)):]})
	case "in":
		w.run(invocation{dir: filepath.Join(w.checkout(), first), args: words[min(3, len(words)):]})
	case "meanwhile":
		w.beginOverlap(first, words[min(3, len(words)):])
	case "follow":
		w.follow(first)
	case "tag":
		w.moveTag(first)
		time.Sleep(6 * time.Second) // managers cache a tag for 5 s
	case "outage":
		w.outageStep(first == "on")
	case "power-off":
		w.powerOff(first)
	case "power-on":
		w.powerOn(first)
	case "reboot":
		w.reboot(first)
	case "slow-switch":
		w.slowSwitch(first)
	case "age-seeds":
		w.ageSeeds()
	case "restart-daemon":
		w.restartDaemon(first, second)
	case "rehearse", "lose-site", "restore", "return-site":
		w.siteStep(verb, first)
	case "pr":
		w.pullStep(first, second, words[min(3, len(words)):])
	case "idle":
		w.idleStep()
	case "visit":
		w.visitStep()
	case "recover":
		w.recover()
		w.recoverPreviews()
	default:
		panic("unknown step: " + verb)
	}
}

func (w *world) moveTag(version string) {
	if w.moving = version; version == "bad" && w.previews != nil {
		w.previews.movedToBad = true
	}
	for _, image := range imageNames {
		w.cluster.push(image, "moving", version)
	}
}

func (w *world) edit(words []string) {
	switch {
	case len(words) == 1 && words[0] == "revert" && len(w.previous.stacks) > 0:
		listed := w.tree.listed
		w.tree = w.previous.clone()
		w.tree.listed = listed
	case len(words) == 1 && words[0] == "repair":
		volumes := w.volumes()
		shows := func(text string) bool {
			return slices.ContainsFunc(w.status.Problems, func(p api.Problem) bool { return strings.Contains(p.Text, text) })
		}
		w.tree.repair(func(name string) bool { return slices.Contains(volumes, name) }, shows("cannot remove network"), shows("in turn waits"))
		w.tree.fit(len(w.nodes))
	case len(words) >= 2:
		w.tree.edit(words[0], words[1], words[2:])
	}
}

// pushed records that main now has the working tree.
func (w *world) pushed() *push {
	w.previous, w.git = w.git, w.tree.clone()
	w.commits[w.repo.head()] = w.git
	for name, st := range w.git.stacks {
		if st.was != "" && w.variables[name] == nil { // both names share the variables, as the rename may be reverted
			w.variables[name] = w.variablesOf(st.was)
		}
		if w.git.renames(name) && w.stack(name).Name == "" { // a new stack with the former name of another one
			delete(w.passwords, name)
		}
	}
	w.noteWithdrawn()
	if w.previews != nil {
		w.previews.noteMain(w.repo.head(), w.parents[w.repo.head()])
	}
	p := &push{
		commit: w.repo.head(), from: w.previous, to: w.git, at: time.Now(), sources: w.sourceList(),
		forced: w.label == "force-push",
	}
	for _, old := range w.pushes {
		if old.to.staging {
			p.staged = old.to
		}
	}
	// Only the newest push of a commit can be asked about.
	w.pushes = append(slices.DeleteFunc(w.pushes, func(old *push) bool { return old.commit == p.commit }), p)
	return p
}

func (w *world) variablesOf(stack string) map[string]string {
	if w.variables[stack] == nil {
		w.variables[stack] = map[string]string{}
	}
	return w.variables[stack]
}

// checkout writes the working tree to disk, and returns its directory.
func (w *world) checkout() string {
	dir := filepath.Join(w.dir, "work")
	if !w.local {
		must(os.RemoveAll(dir))
	}
	for _, path := range w.checkedOut { // containers have the directories of a local project mounted
		must(os.RemoveAll(filepath.Join(dir, path)))
	}
	files := w.files(w.tree)
	for path, content := range files {
		writeFile(filepath.Join(dir, path), content)
	}
	w.checkedOut = sortedKeys(files)
	return dir
}

func (w *world) encryptedFile() string {
	if path := filepath.Join(w.dir, "secret.env"); w.ciphertext == "" {
		writeFile(path, "TOKEN="+encryptedValue+"\n")
		if r := w.quietly("secret", "encrypt", path); r.exit != 0 {
			w.fail("effect", "secret encrypt: %s", r.text())
		}
		content, err := os.ReadFile(path)
		must(err)
		w.ciphertext = string(content)
	}
	return w.ciphertext
}

func (w *world) setOutage(on bool) {
	w.outage = on
	for _, dir := range w.cluster.hostDirs() {
		if writeFile(filepath.Join(dir, "flags", "outage"), ""); !on {
			must(os.Remove(filepath.Join(dir, "flags", "outage")))
		}
	}
}

// quietly runs a command that is not a step.
func (w *world) quietly(args ...string) result {
	r := w.cluster.gitswarm(invocation{args: args})
	w.checkSecrecy(args, r.text())
	return r
}

// get reads from the API, which is cheaper than the CLI for polling.
func (w *world) get(path string, into any) error { return getJSON(w.client, path, into) }

func getJSON(client *http.Client, path string, into any) error {
	response, err := client.Get("http://gitswarm" + path)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s: %s", path, response.Status)
	}
	return json.NewDecoder(response.Body).Decode(into)
}

// volumeList returns the volumes of production.
func (w *world) volumeList() (list []api.Volume) {
	w.get("/v1/volumes", &list) // fails without a cluster
	return slices.DeleteFunc(list, func(v api.Volume) bool { return previewName.MatchString(v.ID) })
}

// volumes lists the volumes that exist, as STACK/NAME.
func (w *world) volumes() (names []string) {
	for _, v := range w.volumeList() {
		if v.Dropped == nil && !v.Unrecorded {
			names = append(names, v.ID)
		}
	}
	return slices.Compact(names)
}

func (w *world) observe() error {
	w.observation = observation{running: slices.DeleteFunc(w.cluster.containers(), func(c container) bool {
		return c.oneOff || c.preview() != "" || c.isStaged() // the last verifies a restore
	})}
	return w.get("/v1/status", &w.status)
}

// settle waits until the cluster has stopped changing.
func (w *world) settle() {
	w.awaitOverlap()
	w.before = *cmp.Or(w.hurried, &w.observation)
	state, began, since := "", time.Now(), time.Now()
	// A long wait polls less often. Starts, stops and requests are recorded independently.
	for ; ; time.Sleep(max(w.pace.poll, time.Since(since)/4)) {
		err := w.observe()
		if now := w.summary(); now != state {
			state, since = now, time.Now()
		}
		wait := w.quietPeriod(state == w.before.summary())
		if err != nil {
			wait = w.pace.busy
		}
		if time.Since(since) >= wait || time.Since(began) > 4*w.pace.busy {
			break
		}
	}
	for _, v := range w.volumeList() {
		w.storedAs[v.ID] = cmp.Or(v.StoredAs, v.ID)
		if v.StoredAs != "" || w.data.shown[v.ID] != "" {
			w.data.shown[cmp.Or(v.StoredAs, v.ID)] = v.ID
		}
	}
	if state == w.before.summary() {
		state = ""
	}
	w.log.WriteString(state)
	w.noteProblems()
}

// noteProblems records what status shows the user.
func (w *world) noteProblems() {
	w.checkPlanIDs()
	for _, p := range w.status.Problems {
		w.logf("    %s %s: %s → %s", p.Kind, p.Subject, p.Text, p.Command)
		w.checkSecrecy([]string{"status"}, p.Text)
	}
	for id, r := range w.requests() {
		w.noteRequest(id, r)
	}
}

func (w *world) quietPeriod(asBefore bool) time.Duration {
	wait := w.pace.calm
	if slices.ContainsFunc(w.running, func(c container) bool { return c.slot != "" }) {
		wait *= 3 // an operation pauses between two members
	}
	if w.label == "volume create" { // a commit that waits for it is judged again after a few seconds
		wait = w.pace.degraded
	}
	if w.maySeparate() {
		wait = w.separationDelay() + w.pace.calm
	}
	if slices.ContainsFunc(w.status.Problems, func(p api.Problem) bool { return p.Code == "failover-running" }) && !asBefore {
		return w.pace.busy
	}
	for _, st := range w.status.Stacks {
		switch {
		case st.Rollout != nil && st.Rollout.Over == nil && slices.ContainsFunc(w.of(st.Name), container.returns500):
			return 2 * w.pace.busy // outlasts the warm-up
		case (st.Sync == "rolling" || st.Sync == "building" || w.isLeaving(st)) && !w.inCanary(st.Name) && !asBefore:
			return w.pace.busy
		case problemKind(st) == "held" && strings.HasSuffix(st.Problem.Text, "are not ready yet"): // images are being pulled
			wait = max(wait, w.pace.degraded)
		case st.Sync == "failed" && st.Stopped == nil || asBefore:
		case st.Runtime == "degraded" || st.Runtime == "down" || st.Runtime == "unknown" && len(st.Services) > 0,
			st.Rollout != nil && st.Rollout.Over == nil && !w.inCanary(st.Name),
			st.Stopped != nil && len(w.of(st.Name)) > 0:
			wait = max(wait, w.pace.degraded)
		}
	}
	return wait
}

func (o observation) summary() string {
	var text strings.Builder
	for _, st := range o.status.Stacks {
		fmt.Fprintf(&text, "    %s is %s, %s", st.Name, st.Runtime, st.Sync)
		if st.Rollout != nil {
			fmt.Fprintf(&text, ", rollout %d %s", st.Rollout.ID, st.Rollout.Phase)
		}
		text.WriteString("\n")
	}
	for _, c := range o.running {
		fmt.Fprintf(&text, "    %s on %s: version %s, level %s, %s (%s)\n", c.replica(), c.node, c.env["VERSION"], c.env["LEVEL"], c.volume, c.id)
	}
	return text.String()
}

func (o observation) stack(name string) (st api.Stack) {
	if i := slices.IndexFunc(o.status.Stacks, func(st api.Stack) bool { return st.Name == name }); i >= 0 {
		return o.status.Stacks[i]
	}
	return st
}

func (o observation) service(id string) (s api.Service) {
	services := o.stack(stackOf(id)).Services
	if i := slices.IndexFunc(services, func(s api.Service) bool { return s.ID == id }); i >= 0 {
		return services[i]
	}
	return s
}

// count returns how many containers a service has, including those from before its stack was renamed.
func (w *world) count(service string) int { return w.countAcrossRename(w.running, service) }

// of returns the containers of a stack or a service.
func (o observation) of(target string) []container {
	return slices.DeleteFunc(slices.Clone(o.running), func(c container) bool { return c.service() != target && c.stack() != target })
}

func (o observation) ids(target string) (ids []string) {
	for _, c := range o.of(target) {
		ids = append(ids, c.id)
	}
	return ids
}

func (o observation) inCanary(stack string) bool {
	return slices.ContainsFunc(o.status.Problems, func(p api.Problem) bool {
		return p.Subject == stack && strings.HasPrefix(p.Command, "gitswarm canary promote")
	})
}

// atRest reports whether a stack is healthy and its last rollout is over.
func (o observation) atRest(stack string) bool {
	st := o.stack(stack)
	return st.Runtime == "healthy" && st.Rollout != nil && (st.Rollout.Phase == "healthy" || st.Rollout.Phase == "rolled-back") && !st.Removing
}

func (o observation) hasSource(stack string) bool {
	return slices.ContainsFunc(o.status.Sources, func(s api.Source) bool { return s.ID == o.stack(stack).Source })
}

func problemKind(st api.Stack) string {
	if st.Problem == nil {
		return ""
	}
	return st.Problem.Kind
}

// inputs summarizes everything that the user has given a stack.
func (w *world) inputs(r repository, stack string) string {
	return fmt.Sprint(r.deployed()[stack], r.invalid, w.variables[stack])
}
