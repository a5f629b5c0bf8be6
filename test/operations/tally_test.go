package operations

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
)

// checkNames lists the checks, so that the report also names those that a run never reached.
// The report adds a row for the effect of each command.
var checkNames = []string{
	"approval", "availability", "base", "budget", "data", "dead end", "deletion", "exit code", "identity", "old site",
	"plan of a lost node", "plan of approvals", "plan of ports", "plan of refusals", "plan of steps", "policy",
	"progress", "rehearsal", "removal", "restore", "restored data", "restored revision", "restored settings",
	"retention", "secrecy", "secret", "spread", "stack page", "status", "suggestion", "superseded", "variable", "window",
	"working tree", "writers", "consent", "drain", "drain replacement", "start",
	"advice", "copy at the start", "copy of abandon", "copy of adopt", "copy of failover", "copy of restore", "copy of undo", "empty start",
	"copy of download", "copy of open", "list of copies", "recovery point", "listed", "shared volume", "unused volume",
	"cron", "domain", "errors", "errors rolled back", "forge", "history", "outcome", "requests", "scale", "wait",
	"preview apply", "preview comment", "preview commit", "preview data", "preview isolation", "preview leftovers",
	"preview login", "preview network", "preview reading", "preview sleep", "preview stacks", "preview state",
	"preview status", "preview url", "preview wake", "production", "generated",
	"list of seeds", "mask", "preview migration", "preview reset", "preview seed", "quoted rows", "rehearsal seed",
	"rehearsal result", "seed expiry", "seed grant", "seed in production", "seed leftovers", "seed reuse",
	"migration hold", "only named", "second rollback", "start first", "worker",
	"environment grant", "environment name", "environment network", "environment preview", "environment response",
	"environment restore", "environment revoke", "environment rows", "environment runs", "environment secret",
}

// An exemption is the reason why a check cannot be applied, or "".
type exemption string

func skipIf(condition bool, reason exemption) exemption {
	if condition {
		return reason
	}
	return ""
}

func (w *world) skipInOutage() exemption {
	return skipIf(w.outage, "an outage keeps services from starting")
}
func (w *world) skipInOverlap() exemption {
	return skipIf(w.overlap != nil || w.hurried != nil, "another command ran meanwhile")
}

func (w *world) skipUnlessPlaceable() exemption {
	return cmp.Or(skipIf(!w.canPlace(), "a node is drained, paused or lost"),
		skipIf(w.waitsForGrant(), "a service waits for a grant that was revoked"))
}

func (o observation) skipUnlessAtRest(stack string) exemption {
	return skipIf(!o.atRest(stack), "the stack is not healthy and at rest")
}

// applies counts one occasion for a check, and reports whether no exemption holds.
func (w *world) applies(check string, exemptions ...exemption) bool {
	for _, reason := range exemptions {
		if reason != "" {
			w.checks.add(check, reason, 1)
			return false
		}
	}
	w.checks.add(check, "", 1)
	return true
}

// checkCounts counts the occasions of each check by exemption. Those under "" were applied.
type checkCounts map[string]map[exemption]int

func (c checkCounts) add(check string, reason exemption, n int) {
	if c[check] == nil {
		c[check] = map[exemption]int{}
	}
	c[check][reason] += n
}

// tally sums up sequences, without the replays that shrink a failure.
type tally struct {
	mu     sync.Mutex
	Checks checkCounts
	Events map[string]int
}

var total = tally{Checks: checkCounts{}, Events: map[string]int{}}

// tallyEnv names the file in which a batch leaves its tally for the parent process.
const tallyEnv = "GITSWARM_TEST_TALLY"

func (t *tally) add(checks checkCounts, events map[string]int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for check, reasons := range checks {
		for reason, n := range reasons {
			t.Checks.add(check, reason, n)
		}
	}
	for name, n := range events {
		t.Events[name] += n
	}
}

func (t *tally) save(path string) {
	text, err := json.Marshal(t)
	must(err)
	writeFile(path, string(text))
}

func (t *tally) addFile(path string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var batch tally
	if err := json.Unmarshal(text, &batch); err != nil {
		return err
	}
	t.add(batch.Checks, batch.Events)
	return nil
}

func (t *tally) print(out io.Writer) {
	if len(t.Checks) == 0 {
		return
	}
	fmt.Fprintf(out, "\n%-32s %8s %8s  %s\n", "CHECK", "APPLIED", "SKIPPED", "REASON")
	for _, check := range sortedKeys(t.Checks) {
		counts := t.Checks[check]
		prefix := fmt.Sprintf("%-32s %8d", check, counts[""])
		reasons := slices.DeleteFunc(sortedKeys(counts), func(reason exemption) bool { return reason == "" })
		if len(reasons) == 0 {
			fmt.Fprintf(out, "%s %8d\n", prefix, 0)
		}
		for _, reason := range reasons {
			fmt.Fprintf(out, "%s %8d  %s\n", prefix, counts[reason], reason)
			prefix = strings.Repeat(" ", len(prefix))
		}
	}
	unreached := slices.DeleteFunc(slices.Clone(checkNames), func(check string) bool { return t.Checks[check] != nil })
	if len(unreached) > 0 {
		fmt.Fprintln(out, "Never reached:", strings.Join(unreached, ", "))
	}
	for _, name := range sortedKeys(t.Events) {
		fmt.Fprintf(out, "%6d × %s\n", t.Events[name], name)
	}
}
