package status

import (
	"maps"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Code identifies a kind of problem. Codes appear in JSON, alerts and metrics, so a released one never changes.
type Code string

// Severity is how urgently a problem needs a person.
type Severity string

// The severities.
const (
	Critical Severity = "critical" // clients or data are affected, or soon will be
	Warning  Severity = "warning"  // something failed or is at risk, but clients are still served
	Info     Severity = "info"     // work in progress, or a state that an operator requested
)

// Definition describes a code. The troubleshooting reference is generated from the definitions.
type Definition struct {
	Code     Code
	Kind     string // the label in `gitswarm status`, one of kindOrder
	Severity Severity
	Meaning  string // one sentence; alerts use it in place of Problem.Text, which may quote container output
	Remedy   string // what to do, in Markdown

	Event swarm.NotificationEvent // of its alert; defaults to the event that is named after the severity
	Delay time.Duration           // how long a problem lasts before its alert; defaults to defaultAlertDelay
}

const (
	defaultAlertDelay = 30 * time.Second
	immediately       = -1 // as a Delay

	// WaitingAlertDelay is how long a commit or a cron job may wait for a resource without an alert.
	WaitingAlertDelay = 5 * time.Minute
)

// definitions is filled by define during package initialization, and is read-only afterwards.
var definitions = map[Code]Definition{}

// define declares a code. Call it in the declaration of a package-level variable.
func define(d Definition) Code {
	if d.Event == "" {
		d.Event = swarm.NotificationEvent(d.Severity)
	}
	if d.Delay == 0 {
		d.Delay = defaultAlertDelay
	}
	definitions[d.Code] = d
	return d.Code
}

// Definitions returns the definitions of all codes, sorted by code.
func Definitions() []Definition {
	var all []Definition
	for _, code := range slices.Sorted(maps.Keys(definitions)) {
		all = append(all, definitions[code])
	}
	return all
}

// Definition returns the zero value for a code of a later release.
func (c Code) Definition() Definition { return definitions[c] }
