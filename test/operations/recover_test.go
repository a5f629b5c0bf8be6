package operations

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/manager/api"
)

// recover verifies that a good commit and the suggested commands lead back to healthy. Beyond those,
// the user only undoes what status has no reason to question: a node that is off or drained, and a removed source.
func (w *world) recover() {
	w.lookAround()
	w.outageStep(false)
	if w.moving == "bad" {
		w.moveTag("1")
	}
	for w.label = "power-on"; len(w.down) > 0 && !w.done(); {
		w.powerOn("")
	}
	if !w.local && !w.canPlace() {
		w.run(invocation{args: append([]string{"node", "activate"}, w.nodes...)})
	}
	w.label = "commit"
	w.edit([]string{"repair"})
	if !w.applies("dead end", skipIf(len(w.tree.stacks) == 0, "there is no stack")) {
		return
	}
	if w.local {
		w.recoverLocally()
		return
	}
	w.commit(nil)
	if w.production() == "" {
		w.run(invocation{args: strings.Fields(w.addSource())[1:]})
	}
	if w.git.listed && slices.ContainsFunc(w.status.Sources, func(s api.Source) bool { return s.Environment == "" && s.Problem != "" }) {
		w.run(invocation{args: strings.Fields("source set SOURCE --environment production")}) // status cannot know which one is meant
	}
	if w.git.staging && len(w.status.Sources) == 1 {
		w.run(invocation{args: strings.Fields("source add --env staging --yes")})
	}
	for range 12 {
		last := w.last
		if w.unhealthy() == "" {
			break
		}
		w.follow("all")
		suggested := w.suggestions()
		if w.last != last && w.last.exit != 0 {
			w.follow("")
			time.Sleep(w.pace.degraded) // a waiting commit is retried after up to 30 s
			w.settle()
		} else if w.last == last && !w.eventually(func() bool { return w.unhealthy() == "" || w.suggestions() != suggested }) {
			break
		}
	}
	if problem := w.unhealthy(); problem != "" {
		w.label = "recover"
		w.fail("dead end", "%s", problem)
	} else if !w.done() {
		w.separate()
		w.label = "recover"
		w.checkAllFinal()
		w.checkCronJobs()
	}
}

func (w *world) suggestions() (text string) {
	for _, p := range w.status.Problems {
		text += p.Command + "\n"
	}
	return text
}

func (w *world) recoverLocally() {
	for _, name := range sortedKeys(w.tree.stacks) {
		w.run(invocation{dir: filepath.Join(w.checkout(), name), args: []string{"up"}})
		up := w.last.invocation
		for i := 0; i < 4 && (w.last.exit != 0 || !w.last.is("up")); i++ {
			switch {
			case w.last.is("up") && strings.Contains(w.last.text(), "the same command with --approve"):
				w.run(invocation{dir: up.dir, args: []string{"up", "--approve", "PLAN"}})
			case w.last.exit != 0:
				w.follow("")
			default:
				w.run(invocation{dir: up.dir, args: []string{"up"}})
			}
		}
		if w.last.exit != 0 {
			w.label = "recover"
			w.fail("dead end", "%s does not start: %s", name, w.last.text())
		}
	}
}

func (w *world) addSource() string {
	if w.git.listed {
		return "gitswarm source add --repo REPO --environment production --yes"
	}
	return "gitswarm source add --repo REPO --yes"
}

// unhealthy returns the reason why the cluster does not yet match git.
func (w *world) unhealthy() string {
	for _, p := range w.status.Problems {
		if p.Kind != "WARN" {
			return fmt.Sprintf("%s %s: %s → %s", p.Kind, p.Subject, p.Text, p.Command)
		}
	}
	wanted := sortedKeys(w.git.deployed())
	for _, name := range wanted {
		if st := w.stack(name); st.Sync != "synced" || !w.atRest(name) {
			return fmt.Sprintf("%s is %q and %q, and status suggests nothing", name, st.Runtime, st.Sync)
		}
	}
	for _, c := range w.running {
		if !slices.Contains(wanted, c.stack()) && w.hasSource(c.stack()) {
			return c.service() + " is not in git and still runs"
		}
	}
	return ""
}

// lookAround verifies that a viewer sees neither a stored value nor an encrypted one.
func (w *world) lookAround() {
	if w.local || len(w.variables) == 0 && w.ciphertext == "" {
		return
	}
	token := strings.TrimSpace(w.quietly("user", "add", "onlooker", "--role", "viewer", "--quiet").stdout)
	commands := []string{"status", "events", "ps --all", "var ls", "stats --since 1d"}
	for _, st := range w.status.Stacks {
		commands = append(commands, "inspect "+st.Name, "stack history "+st.Name, "stats --since 1d "+st.Name)
	}
	for _, line := range commands {
		r := w.cluster.gitswarm(invocation{token: token, args: strings.Fields(line + " -o json")})
		if w.checkSecrecy([]string{line}, r.text()); strings.Contains(r.text(), encryptedValue) {
			w.fail("secrecy", "gitswarm %s shows an encrypted value to a viewer", line)
		} else if r.exit != 0 && line == "status" {
			w.fail("secrecy", "a viewer cannot see the status: %s", r.text())
		}
	}
}
