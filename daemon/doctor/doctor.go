// Package doctor runs the checks of `gitswarm doctor`: it tests whether a host meets gitswarm's
// requirements and suggests a remedy for each problem. The daemon repeats some of them with a Monitor.
package doctor

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Finding is the result of one check.
type Finding struct {
	Check  string `json:"check"`
	Result string `json:"result"` // ok, warn or fail
	Text   string `json:"text"`
	Remedy string `json:"remedy,omitempty"`

	Details string `json:"details,omitempty"` // several lines, such as a stack trace

	effect swarm.HostEffect // empty unless the finding predicts an outage
}

func (f Finding) causing(effect swarm.HostEffect) Finding {
	f.effect = effect
	return f
}

// Pass returns the finding for a check that succeeded.
func Pass(text string, args ...any) Finding {
	return Finding{Result: "ok", Text: fmt.Sprintf(text, args...)}
}

// Warn returns a finding for a problem that does not prevent gitswarm from running.
func Warn(remedy, text string, args ...any) Finding {
	return Finding{Result: "warn", Text: fmt.Sprintf(text, args...), Remedy: remedy}
}

// Fail returns a finding for a problem that prevents gitswarm from running.
func Fail(remedy, text string, args ...any) Finding {
	return Finding{Result: "fail", Text: fmt.Sprintf(text, args...), Remedy: remedy, effect: swarm.HostUnfit}
}

// Examine is Host.Examine for a daemon with the default runtime.
func Examine(ctx context.Context, dataDir string, daemon func(context.Context) Finding) []Finding {
	return Host{DataDir: dataDir}.Examine(ctx, daemon)
}

// Examine runs every check and returns the findings in the order in which they should be fixed.
func (h Host) Examine(ctx context.Context, daemon func(context.Context) Finding) []Finding {
	daemonFinding := daemon(ctx)
	checks := slices.Concat([]namedCheck{{"user", checkUser}, {"privileges", checkPrivileges}, {"kernel", checkKernel}}, h.essentialChecks(), []namedCheck{
		{"wireguard", checkWireGuard},
		{"cgroups", checkCgroups},
		{"runtime", func() Finding { return h.checkRuntime(ctx) }},
		{"shim", checkShim},
		{"builder", func() Finding { return checkBuilder(ctx) }},
		{"ports", func() Finding { return checkPorts(daemonFinding.Result == "ok") }},
		{"certificates", checkCertificates},
		{"clock", checkClock},
		{"disk", func() Finding { return checkDisk(h.DataDir) }},
		{"memory", checkMemory},
		{"daemon", func() Finding { return daemonFinding }},
	})
	findings := make([]Finding, 0, len(checks))
	for _, c := range checks {
		f := c.check()
		f.Check = c.name
		findings = append(findings, f)
	}
	return slices.Concat(findings, examineNetwork(h.DataDir), examineCrashes(h.DataDir, time.Now()))
}
