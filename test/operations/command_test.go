package operations

import (
	"cmp"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/manager/api"
)

// command is a gitswarm command that the user ran.
type command struct {
	invocation
	result
	step     int      // how many lines of the script had begun
	name     string   // such as "volume move"
	operands []string // what follows the name
	volumes  []string // that existed before it
}

func (c *command) is(names ...string) bool { return c != nil && slices.Contains(names, c.name) }
func (c *command) has(flag string) bool    { return slices.Contains(c.operands, flag) }
func (c *command) stack() string           { return stackOf(c.target()) }

// wasRefused reports whether admission rejected the command.
func (c *command) wasRefused() bool { return c.exit != 0 && refusal.MatchString(c.text()) }

var refusal = regexp.MustCompile(`nothing was (changed|removed|applied)`)

// target returns the first operand, without a value that is assigned to it.
func (c *command) target() string {
	target, _, _ := strings.Cut(c.operand(0), "=")
	return target
}

// flag returns the value of a flag, or "".
func (c *command) flag(name string) string {
	if at := slices.Index(c.operands, name); at >= 0 {
		return c.operand(at + 1)
	}
	return ""
}

// namedService returns the service that up or down is limited to, or "".
func (c *command) namedService() string {
	if strings.HasPrefix(c.operand(0), "-") {
		return ""
	}
	return c.operand(0)
}

// awaitedServices returns the services that `scale` or `restart` names, to which its --wait is limited.
func (c *command) awaitedServices() (services []string) {
	limited := c.is("scale") || c.is("restart") && !c.has("--pull") && !c.has("--no-cache")
	for _, operand := range c.operands {
		if name, _, _ := strings.Cut(operand, "="); limited && strings.Contains(name, "/") {
			services = append(services, name)
		}
	}
	return services
}

func (c *command) operand(i int) string {
	if i < len(c.operands) {
		return c.operands[i]
	}
	return ""
}

// splitCommand separates a command's name from its operands.
func splitCommand(args []string) (name string, operands []string) {
	for n := min(3, len(args)); n > 0; n-- {
		if name := strings.Join(args[:n], " "); slices.Contains(allCommands(), name) {
			return name, args[n:]
		}
	}
	return "", args
}

// run runs a command and checks its effect. In a script, upper-case words stand for values that differ
// between runs, and "<TEXT" is standard input. It returns nil if a value is not available.
func (w *world) run(in invocation) *command {
	c := &command{invocation: in, step: len(w.script)}
	if c.args = w.expand(c); c.args == nil || c.node != "" && !slices.Contains(w.nodes, c.node) {
		return nil
	}
	if c.name, c.operands = splitCommand(c.args); c.name == "" {
		return nil
	}
	if c.has("--wait") || c.is("up") {
		c.args = append(slices.Clone(c.args), "--timeout", w.waitTimeout())
	}
	if c.is("volume prune", "volume rm", "down") {
		c.volumes = w.volumes()
	}
	if c.is("volume failover") {
		c.args = append(slices.Clone(c.args), "--timeout", w.pace.busy.String())
	}
	if c.is("rollback", "retry", "stack apply") {
		w.awaitFirstWrites()
	}
	if c.is("backup download") {
		os.Remove(c.flag("-o"))
	}
	if dataCommands[c.name] != nil || c.is("backup download", "volume open") {
		w.survey()
	}
	w.label = c.name
	if c.is("approve") && w.last.is("rollback") && w.last.wasRefused() && strings.Contains(w.last.text(), c.target()) {
		w.label = "rollback" // which the approval carries out
	}
	if run := func() { c.result = w.cluster.gitswarm(c.invocation) }; c.is("preview ls", "preview inspect", "preview share") {
		w.checkReading(run)
	} else {
		run()
	}
	w.logf("  gitswarm %s: exit %d\n%s", strings.Join(c.args, " "), c.exit, indent(c.text()))
	w.checkSecrecy(c.args, c.text())
	if c.is("plan") && c.has("--without") {
		w.checkPrediction(c)
	}
	if c.is("backup download") && c.exit == 0 {
		w.checkDownload(c)
	}
	if c.is("var get") && w.previews != nil {
		w.checkValueRead(c)
	}
	if slices.Contains(readOnly, c.name) {
		return c
	}
	if w.isPreviewStep() || c.has("--preview") || previewName.MatchString(c.target()) {
		w.previewCommand(c)
		return c
	}
	if c.has("--wait") && c.exit == 0 && !c.is("stop") {
		w.checkAwaited(c.stack(), c.awaitedServices()...)
	}
	previous, variables := w.last, maps.Clone(w.variables[c.stack()])
	w.last = c
	w.noteMigrationHold(c)
	w.noteConfirmation(c)
	w.expectCopies(c)
	w.advised = false
	if after := followUps[c.name]; after != nil {
		after(w, c)
	}
	if w.hurrying {
		return c
	}
	w.settle()
	w.noteRequestsOf(c)
	w.checkEffect(c)
	w.checkOnlyNamed(c)
	w.checkRollbackTarget(c, previous)
	w.forgetFailedVariables(c, variables)
	if c.is("var set", "var import", "secret set") {
		w.checkDelivery(c)
	}
	w.check(c)
	return c
}

func (w *world) checkEffect(c *command) {
	if effect := effects[c.name]; effect != nil && w.applies("effect of "+c.name, skipIf(c.exit != 0, "the exit code is not 0")) {
		if problem := effect(w, c); problem != "" {
			w.fail("effect", "gitswarm %s exited with 0, but %s", strings.Join(c.args, " "), problem)
		}
	}
}

// waitTimeout is short if a canary may make the wait last for an hour.
func (w *world) waitTimeout() string {
	if strings.Contains(w.inputsOfAll(), "canary") {
		return w.pace.degraded.String()
	}
	if strings.Contains(w.inputsOfAll(), "tag:500") {
		return (3 * w.pace.busy).String() // outlasts the warm-up
	}
	return w.pace.busy.String()
}

func (w *world) expand(c *command) (args []string) {
	for _, word := range c.args {
		switch {
		case strings.HasPrefix(word, "<"):
			c.stdin = word[1:]
			continue
		case word == "REPO" && w.forge != nil && args[0] == "source":
			word = w.forge.url
		case word == "REVIEWED":
			word = w.reviewed
		case word == "REPO":
			word = string(w.repo)
		case word == "HEAD":
			word = w.repo.head()
		case word == "PARENT":
			word = w.parents[w.repo.head()]
		case word == "RELEASE":
			word = w.previousRelease(args[len(args)-1])
		case strings.HasPrefix(word, "VOLUME:"):
			word = w.volumeOf(strings.TrimPrefix(word, "VOLUME:"))
		case word == "TREE":
			word = w.checkout()
		case word == "PLAN":
			word = w.pendingPlan()
		case word == "SOURCE":
			word = w.production()
		case word == "DBNODE":
			word = w.databaseNode()
		case word == "BUCKET":
			args = append(args, w.bucketFlags(args[len(args)-1])...)
			continue
		case len(word) == 5 && strings.HasPrefix(word, "COPY"):
			named := w.inspectedCopy(args[len(args)-1], int(word[4]-'0'))
			if args = append(args, named...); named == nil {
				return nil
			}
			continue
		case word == "SET":
			word = w.data.lastStackState(args[len(args)-1], func(s stackState) bool { return !s.replaced }).id
		case word == "FILE":
			word = filepath.Join(w.dir, "download")
		case word == "SEED":
			word = w.seedOf(args[len(args)-1])
		case word == "ASIDE":
			word = w.oldestAside(w.data.onDisk(args[len(args)-1]))
		case word == "BACKUP":
			_, operands := splitCommand(args)
			word = backupID.FindString(w.quietly("backup", "ls", operands[0]).stdout)
		}
		if word == "" {
			return nil
		}
		args = append(args, strings.Replace(word, "REGISTRY", w.cluster.registry(), 1))
	}
	return args
}

var (
	planID   = regexp.MustCompile(`\bp-[0-9a-f]{4,}\b`)
	backupID = regexp.MustCompile(`\b\d{8}-\d{6}\S*`)
)

func (w *world) pendingPlan() (id string) {
	if w.last != nil && w.last.exit == 6 {
		id = planID.FindString(w.last.text())
	}
	for _, p := range w.status.Problems {
		id = cmp.Or(id, planID.FindString(p.Command))
	}
	return id
}

// oldestAside returns the ID of the oldest data of a volume that is set aside on a node that is up, or "".
func (w *world) oldestAside(volume string) string {
	for _, files := range w.data.filesOf(volume) {
		if copies := w.reachable(w.data.copies[files]).ofKind(aside); len(copies) > 0 {
			return slices.MinFunc(copies, func(a, b dataCopy) int { return a.asOf - b.asOf }).id
		}
	}
	return ""
}

// databaseNode returns the node of the first database that runs, or "".
func (w *world) databaseNode() string {
	for _, c := range w.running {
		if c.env["ROLE"] == "db" {
			return c.node
		}
	}
	return ""
}

// production returns the ID of the source that does not deploy staging.
func (w *world) production() string {
	for _, source := range w.status.Sources {
		if source.Environment != "staging" {
			return source.ID
		}
	}
	return ""
}

var (
	suggested   = regexp.MustCompile("`gitswarm ([^`]+)`|(?:→|run:) gitswarm ([^\n;,(`]+)")
	placeholder = regexp.MustCompile(`\b[A-Z]{3,}\b|…|['"]|` + generatedName + "`") // the last asks for an earlier value
)

// suggestion returns the first complete command that a message suggests.
func suggestion(text string) []string { return append(suggestions(text), nil)[0] }

func suggestions(text string) (commands [][]string) {
	for _, match := range suggested.FindAllStringSubmatch(text, -1) {
		args := strings.Fields(match[1] + match[2])
		if _, operands := splitCommand(args); len(operands) > 0 && !placeholder.MatchString(match[0]) {
			commands = append(commands, args)
		}
	}
	return commands
}

// follow runs what status suggests for a subject or, without one, what the last command suggested.
func (w *world) follow(subject string) {
	left := w.last.is("leave") && w.last.exit == 0                                  // retire has removed the node
	over := w.last != nil && slices.Contains(suggestion(w.last.text()), "--cancel") // the cluster is at rest by now
	if subject == "" && w.last != nil && !left && !over {
		last := w.last
		if last.is("down") && strings.Contains(last.text(), "run `gitswarm up` and then") {
			w.run(invocation{dir: last.dir, args: []string{"up"}})
		}
		w.runSuggested(last.invocation, suggestion(last.text()))
	}
	tried := map[string]bool{}
	// Status offers a newer image until the stack's rollout has begun, and quotes the remedy for a past failure.
	if subject == "all" && w.last.is("restart", "node activate") {
		tried[strings.Join(w.last.args, " ")] = true
	}
	for stack, granted := range w.grants {
		tried["policy grant "+stack+" privileged"] = granted
	}
	for _, p := range w.status.Problems {
		if subject == "" || p.Subject != subject && (subject != "all" || p.Kind == "WARN") {
			continue
		}
		line := p.Command
		if p.Advice != nil {
			for _, option := range slices.Backward(p.Advice.Options) {
				if option.Kind != "wait" {
					line = cmp.Or(option.Command, line)
				}
			}
		}
		for _, args := range suggestions(p.Text) {
			line += "; gitswarm " + strings.Join(args, " ")
		}
		for part := range strings.SplitSeq(line, "; ") {
			rest, ok := strings.CutPrefix(strings.NewReplacer(`"…"`, "urgent", "TEXT", "urgent").Replace(part), "gitswarm ")
			if !ok || tried[rest] {
				continue
			}
			tried[rest], w.advised = true, p.Advice != nil && !asksForNode(p)
			down := len(w.down)
			c := w.runSuggested(w.directoryOf(p.Subject), strings.Fields(rest))
			if w.advised = false; c != nil && c == w.last && c.exit != 1 || len(w.down) < down {
				return // the other problems are out of date
			}
		}
	}
}

// asksForNode reports whether the first advice for lost data is to add a node. The test has none to add, so the
// command that it follows is a later option.
func asksForNode(p api.Problem) bool {
	for _, option := range p.Advice.Options {
		if option.Kind != "wait" {
			return option.Kind == "place" && option.Command == "" && strings.HasPrefix(option.Text, "Add a node")
		}
	}
	return false
}

// directoryOf returns where the user runs the commands for a local project.
func (w *world) directoryOf(stack string) (where invocation) {
	if _, exists := w.tree.stacks[stack]; w.local && exists {
		where.dir = filepath.Join(w.checkout(), stack)
	}
	return where
}

// runSuggested verifies that a suggested command works, if need be after the remedy that its error
// names. The commands in blocked wait for this one. It returns the last attempt, or nil.
func (w *world) runSuggested(where invocation, args []string, blocked ...string) *command {
	previous := cmp.Or(w.last, &command{})
	c := w.typeSuggested(where, args)
	for tried := append(slices.Clone(blocked), strings.Join(args, " ")); c != nil && !w.done(); c = w.typeSuggested(where, args) {
		if c.exit != 1 {
			w.applies("suggestion")
			break
		}
		remedies := slices.DeleteFunc(suggestions(c.text()), func(remedy []string) bool {
			name, _ := splitCommand(remedy)
			return slices.Contains(readOnly, name) || slices.Contains(tried, strings.Join(remedy, " "))
		})
		if len(remedies) == 0 && w.returnBlamedNode(c, previous) {
			continue
		}
		if len(remedies) == 0 || len(tried) > maxRemedies {
			w.failSuggestion(c, previous)
			break
		}
		if remedy := w.runSuggested(where, remedies[0], tried...); remedy == nil || remedy.exit == 1 {
			break // it has been judged or counted as skipped
		}
		tried = append(tried, strings.Join(remedies[0], " "))
		w.counts["suggestions repeated after their remedy"]++
	}
	return c
}

// maxRemedies limits how many other commands a suggested one may need.
const maxRemedies = 4

func (w *world) failSuggestion(c, suggestedBy *command) {
	lacksGrant := c.is("restart") && c.wasRefused() && strings.Contains(c.text(), "`gitswarm policy grant ")
	// Status must not offer an approval that admission refuses.
	needsCommit := c.is("source rm", "retry", "start") && c.wasRefused()
	// A restore that stops for lack of a node says so, and how to continue once there is one.
	const noFreeNode = "no such node suits it; add or activate one"
	needsNode := !w.advised && strings.Contains(suggestedBy.text(), noFreeNode) && strings.Contains(c.text(), noFreeNode)
	if w.applies("suggestion", skipIf(needsCommit, "admission refuses what only a commit can fix"),
		skipIf(needsNode, "the remedy is a new node, which the model lacks"),
		skipIf(lacksGrant, "the remedy is a grant for one service, which the model lacks")) {
		w.fail("suggestion", "the suggested command gitswarm %s fails, and names no remedy that helps: %s", strings.Join(c.args, " "), c.text())
	}
}

// typeSuggested runs a suggested command as a user would. It returns nil if the test cannot.
func (w *world) typeSuggested(where invocation, args []string) *command {
	if len(args) == 0 {
		return nil
	}
	if slices.Contains(args, "-f") || slices.Contains(args, "--follow") || slices.Contains(args, "--watch") {
		w.applies("suggestion", "the command does not end")
		return nil
	}
	deletesKeys := args[0] == "kv" && slices.Contains(args, "--all")
	if (slices.Contains(args, "--purge") || slices.Contains(args, "drain") || deletesKeys) && !slices.Contains(args, "--yes") {
		args = append(args, "--yes") // the confirmation prompt needs a terminal
	}
	if name, _ := splitCommand(args); name == "" {
		w.fail("suggestion", "gitswarm %s is not a command", strings.Join(args, " "))
		return nil
	} else if !w.cluster.hasCommand(args) || name == "init" || name == "up" && where.dir == "" {
		w.applies("suggestion", "the command is not available here")
		return nil
	}
	if !slices.Contains([]string{"up", "down", "leave"}, args[0]) {
		where = invocation{}
	}
	return w.run(invocation{node: where.node, dir: where.dir, args: args})
}
