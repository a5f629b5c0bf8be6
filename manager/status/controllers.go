package status

import (
	"fmt"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/shorten"
)

var codeControllerFailing = define(Definition{
	Code: "controller-failing", Kind: "FAIL", Severity: Warning,
	Meaning: "One of the leader's control loops has been failing for a minute. The others keep running.",
	Remedy:  "Read the leader's log with `journalctl -u gitswarm`, and check its disk. The leader keeps retrying.",
})

var codeControllerStuck = define(Definition{
	Code: "controller-stuck", Kind: "FAIL", Severity: Warning,
	Meaning: "One of the leader's control loops has made no progress for at least 10 minutes.",
	Remedy:  "Check the leader's disk and log, then run `systemctl restart gitswarm` on it. Containers keep running.",
})

// FailingController is a control loop of the leader whose attempts keep failing, or whose attempt does not return.
type FailingController struct {
	Name  string
	Item  string // what it fails on, such as a stack; empty for the whole loop
	Error string // of the last attempt; with Stuck, what an attempt that is only slow is doing
	Stuck bool   // the attempt is still running
	Since time.Time
}

const maxControllerError = 200 // runes

func (s Snapshot) controllerProblems() (problems []Problem) {
	if s.Restricted { // an error may name any stack
		return nil
	}
	for _, c := range s.Controllers {
		if c.isSlow() {
			continue
		}
		cause, _, _ := strings.Cut(c.Error, "\n")
		code, text := codeControllerFailing, "keeps failing"
		if c.Stuck {
			code, text, cause = codeControllerStuck, "is stuck", "its current pass began "+s.age(c.Since)+" ago"
		}
		if c.Item != "" {
			text += " on " + c.Item
		}
		problems = append(problems, Problem{
			Code: code, Subject: c.Name + " controller", Since: c.Since, Action: commandOnly("journalctl -u gitswarm"),
			Text: fmt.Sprintf("%s: %s", text, shorten.Runes(cause, maxControllerError)),
		})
	}
	return problems
}
