package operations

import (
	"regexp"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/manager/api"
)

// risk is one reason why a stack needs approval.
type risk struct{ stack, text string }

// request is what was shown with a plan ID at one time.
type request struct {
	message string
	risks   []risk
}

// review is a plan that the user has seen and not yet approved.
type review struct{ first, latest request }

var (
	asksApproval = regexp.MustCompile(`(?:gitswarm |--)approve (p-[0-9a-f]{4,})`)
	circumstance = regexp.MustCompile(`\bn\d\b|of [1-9]\d* services`)
	stackPrefix  = regexp.MustCompile(`^(?:.*(?:nothing was \w+|not deployed): )?\s*([\w-]+): `)
)

// risksIn splits the reason for an approval. It leaves out advice, and what may change without
// changing the risk: the node of a volume, how many services exist, and why the question comes now.
func risksIn(stack, reason string) (risks []risk) {
	reason = strings.NewReplacer("a new risk arose while the change waited: ", "", ", which owns volumes", "").Replace(reason)
	for text := range strings.SplitSeq(reason, "; ") {
		if !planID.MatchString(text) {
			risks = append(risks, risk{stack, circumstance.ReplaceAllString(text, "…")})
		}
	}
	return risks
}

func planOf(st api.Stack) string {
	if problemKind(st) != "approval" {
		return ""
	}
	return st.Problem.Plan
}

// requests returns the approvals that status asks for, by plan ID.
func (o observation) requests() map[string]request {
	all := map[string]request{}
	for _, p := range o.status.Problems {
		if id := planID.FindString(p.Command + " " + p.Text); id != "" {
			r := all[id]
			r.message += p.Text + "\n"
			all[id] = r
		}
	}
	for _, st := range o.status.Stacks {
		if r, shown := all[planOf(st)]; shown {
			r.risks = append(r.risks, risksIn(st.Name, st.Problem.Text)...)
			all[planOf(st)] = r
		}
	}
	return all
}

// requests returns the approvals that a command's output asks for, by plan ID.
func (c *command) requests() map[string]request {
	all := map[string]request{}
	for line := range strings.Lines(c.text()) {
		if match := asksApproval.FindStringSubmatch(line); match != nil {
			stack := c.stack()
			if prefix := stackPrefix.FindStringSubmatch(line); prefix != nil {
				stack, line = prefix[1], line[len(prefix[0]):]
			}
			all[match[1]] = request{c.text(), append(all[match[1]].risks, risksIn(stack, line)...)}
		}
	}
	return all
}

func (w *world) noteRequest(id string, r request) {
	if w.reviews[id] == nil {
		w.reviews[id] = &review{first: r}
	}
	w.reviews[id].latest = r
}

// noteRequestsOf records the plans that only a command shows, such as that of a rollback.
func (w *world) noteRequestsOf(c *command) {
	for id, r := range c.requests() {
		if _, inStatus := w.requests()[id]; !inStatus {
			w.noteRequest(id, r)
		}
	}
}

// noteConfirmation records what the user agreed to by approving a plan or by passing --yes.
func (w *world) noteConfirmation(c *command) {
	w.data.noteAbandoned(c)
	if (c.has("--yes") || c.has("--force")) && c.exit == 0 {
		w.confirm(c.text())
	}
	id := planID.FindString(strings.Join(c.operands, " "))
	r := w.reviews[id]
	if r != nil && c.exit != 1 && !c.wasRefused() {
		delete(w.reviews, id)
		w.checkConsent(id, r)
		w.confirm(r.latest.message)
		w.allowWriters(r.latest.risks)
	}
}

// checkConsent verifies that an accepted ID covers no more than when it was first shown. Whoever
// approves it may not have looked since.
func (w *world) checkConsent(id string, r *review) {
	for _, now := range r.latest.risks {
		added := !slices.Contains(r.first.risks, now)
		if w.applies("consent") && added {
			w.fail("consent", "%s was reviewed as %q, and also approved %q", id, r.first.risks, now)
		}
	}
}

// secondWriter is the user's consent that two services write the same data.
type secondWriter struct {
	services [2]string
	data     string // a volume's name on disk, or a host directory
}

var secondWriterRisk = regexp.MustCompile(`(\S+) would write (?:volume|the host directory) (\S+) while (\S+) does too`)

func (w *world) allowWriters(risks []risk) {
	for _, r := range risks {
		if match := secondWriterRisk.FindStringSubmatch(r.text); match != nil {
			w.secondWriters = append(w.secondWriters, secondWriter{[2]string{r.stack + "/" + match[1], match[3]}, w.data.onDisk(match[2])})
		}
	}
}

func (w *world) mayBothWrite(a, b container) bool {
	return slices.Contains(w.secondWriters, secondWriter{[2]string{a.service(), b.service()}, a.volume}) ||
		slices.Contains(w.secondWriters, secondWriter{[2]string{b.service(), a.service()}, a.volume})
}

// expireWriters ends a consent once one of its services has been removed or runs on other data.
func (w *world) expireWriters() {
	w.secondWriters = slices.DeleteFunc(w.secondWriters, func(allowed secondWriter) bool {
		return slices.ContainsFunc(allowed.services[:], func(service string) bool {
			if running := w.of(service); len(running) > 0 {
				writes := slices.ContainsFunc(running, func(k container) bool { return k.volume == allowed.data })
				return !writes && w.atRest(stackOf(service))
			}
			return w.service(service).ID == ""
		})
	})
}
