package status

import (
	"time"

	"github.com/gitswarm/gitswarm/internal/util/prose"
	"github.com/gitswarm/gitswarm/internal/util/shorten"
)

var codeReceiverFailing = define(Definition{
	Code: "receiver-failing", Kind: "WARN", Severity: Warning, Delay: 2 * time.Minute,
	Meaning: "Three attempts in a row to send an alert or a heartbeat to a receiver have failed.",
	Remedy:  "Repair the receiver or replace it with `gitswarm notify add`, then run `gitswarm notify test`.",
})

var codeAlertsMissed = define(Definition{
	Code: "alerts-missed", Kind: "WARN", Severity: Warning,
	Meaning: "In the last day, a receiver or one of its recipients rejected an alert, or an alert expired before it was delivered.",
	Remedy:  "Correct the receiver with `gitswarm notify add` if needed. A successful `gitswarm notify test` ends the problem.",
})

// FailingReceiver is a receiver of alerts or heartbeats to which deliveries keep failing, or have failed for good.
type FailingReceiver struct {
	Name  string
	Error string // of the last attempt, without secrets
	Since time.Time

	Missed int // alerts that were given up; zero for deliveries that are still being retried
}

const maxReceiverError = 200 // runes

func (s Snapshot) receiverProblems() (problems []Problem) {
	if s.Restricted {
		return nil
	}
	for _, r := range s.Receivers {
		problem := Problem{
			Code: codeReceiverFailing, Subject: "receiver " + r.Name, Since: r.Since, Action: commandOnly("gitswarm notify test " + r.Name),
			Text: "keeps failing: " + shorten.Runes(r.Error, maxReceiverError),
		}
		if r.Missed > 0 {
			problem.Code = codeAlertsMissed
			problem.Text = "missed " + prose.Plural(r.Missed, "alert") + ": " + shorten.Runes(r.Error, maxReceiverError)
		}
		problems = append(problems, problem)
	}
	return problems
}
