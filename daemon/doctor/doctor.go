// Package doctor runs the pre-flight checks of `gitswarm doctor`: it tests whether a host meets
// gitswarm's requirements and suggests a remedy for each problem.
package doctor

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// Finding is the result of one check.
type Finding struct {
	Check  string `json:"check"`
	Result string `json:"result"` // ok, warn or fail
	Text   string `json:"text"`
	Remedy string `json:"remedy,omitempty"`

	Details string `json:"details,omitempty"` // several lines, such as a stack trace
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
	return Finding{Result: "fail", Text: fmt.Sprintf(text, args...), Remedy: remedy}
}

// Examine runs every check and returns the findings in the order in which they should be fixed.
func Examine(ctx context.Context, dataDir string, daemon func(context.Context) Finding) []Finding {
	daemonFinding := daemon(ctx)
	checks := []struct {
		name  string
		check func() Finding
	}{
		{"user", checkUser},
		{"kernel", checkKernel},
		{"overlayfs", checkOverlay},
		{"namespaces", checkNamespaces},
		{"nftables", checkNftables},
		{"bridge", func() Finding { return checkLink("bridge", "bridge") }},
		{"veth", func() Finding { return checkLink("veth", "veth") }},
		{"wireguard", checkWireGuard},
		{"cgroups", checkCgroups},
		{"runtime", func() Finding { return checkRuntime(ctx) }},
		{"builder", func() Finding { return checkBuilder(ctx) }},
		{"ports", func() Finding { return checkPorts(daemonFinding.Result == "ok") }},
		{"clock", checkClock},
		{"disk", func() Finding { return checkDisk(dataDir) }},
		{"memory", checkMemory},
		{"daemon", func() Finding { return daemonFinding }},
	}
	findings := make([]Finding, 0, len(checks))
	for _, c := range checks {
		f := c.check()
		f.Check = c.name
		findings = append(findings, f)
	}
	return slices.Concat(findings, examineNetwork(dataDir), examineCrashes(dataDir, time.Now()))
}
