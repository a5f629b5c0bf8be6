package status

import (
	"time"

	"github.com/gitswarm/gitswarm/internal/util/shorten"
)

var codeReceiverFailing = define(Definition{
	Code: "receiver-failing", Kind: "WARN", Severity: Warning, Delay: 2 * time.Minute,
	Meaning: "Three attempts in a row to send an alert or a heartbeat to a receiver have failed.",
	Remedy:  "Repair the receiver or replace it with `gitswarm notify add`, then run `gitswarm notify test`.",
})

// FailingReceiver is a receiver of alerts or heartbeats to which deliveries keep failing.
type FailingReceiver struct {
	Name  string
	Error string // of the last attempt, without secrets
	Since time.Time
}

const maxReceiverError = 200 // runes

func (s Snapshot) receiverProblems() (problems []Problem) {
	if s.Restricted {
		return nil
	}
	for _, r := range s.Receivers {
		problems = append(problems, Problem{
			Code: codeReceiverFailing, Subject: "receiver " + r.Name, Since: r.Since, Command: "gitswarm notify test " + r.Name,
			Text: "keeps failing: " + shorten.Runes(r.Error, maxReceiverError),
		})
	}
	return problems
}
