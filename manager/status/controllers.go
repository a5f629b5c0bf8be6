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

// FailingController is a control loop of the leader whose attempts keep failing.
type FailingController struct {
	Name  string
	Item  string // what it fails on, such as a stack; empty for the whole loop
	Error string // of the last attempt
	Since time.Time
}

const maxControllerError = 200 // runes

func (s Snapshot) controllerProblems() (problems []Problem) {
	if s.Restricted { // an error may name any stack
		return nil
	}
	for _, c := range s.Controllers {
		text := "keeps failing"
		if c.Item != "" {
			text += " on " + c.Item
		}
		cause, _, _ := strings.Cut(c.Error, "\n")
		problems = append(problems, Problem{
			Code: codeControllerFailing, Subject: c.Name + " controller", Since: c.Since, Command: "journalctl -u gitswarm",
			Text: fmt.Sprintf("%s: %s", text, shorten.Runes(cause, maxControllerError)),
		})
	}
	return problems
}
