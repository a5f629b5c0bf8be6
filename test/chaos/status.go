package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

const queryTimeout = 3 * time.Second

// A statusPage is the subset of `gitswarm status -o json` that the checks read. It is declared here
// because the binary under test may be of any version.
type statusPage struct {
	Nodes      struct{ Well, Of int }
	Sources    []struct{ Head string }
	Stacks     []stackStatus
	Problems   []problem
	Machine    *struct{ Text, Why string }
	Leaderless *struct{ Text, Remedy string }
}

type stackStatus struct {
	Name, Runtime, Sync string
	Working             struct{ Well, Of int }
}

// serves reports whether all services of a stack are healthy. The stack itself stays degraded after
// a failed restore.
func (s stackStatus) serves() bool {
	return s.Runtime == "healthy" || s.Runtime == "degraded" && s.Working.Of > 0 && s.Working.Well == s.Working.Of
}

type problem struct {
	Kind, Subject, Text, Command string
	ID, Code, Severity, Stack    string // empty in builds without problem codes
	Advice                       struct{ Options []struct{ Command string } }
}

// query runs a command on n and decodes its JSON output. The exit code is ignored, because `status`
// prints valid output and exits with 1 when there is no leader.
func (n *node) query(ctx context.Context, result any, args ...string) bool {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	output, _ := n.Run(ctx, append(args, "-o", "json")...)
	return json.NewDecoder(strings.NewReader(output)).Decode(result) == nil
}

// get reads from the API on the node's socket, which is much cheaper than running a command.
func (n *node) get(ctx context.Context, path string, result any) error {
	client := &http.Client{Timeout: queryTimeout, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", n.Socket())
		},
	}}
	body, err := lab.Get(ctx, client, "http://gitswarm"+path)
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(body), result)
}

// status returns the status as seen by n, or nil if n does not respond.
func (n *node) status(ctx context.Context) *statusPage {
	var p statusPage
	if !n.query(ctx, &p, "status") {
		return nil
	}
	return &p
}

// current reports whether p comes from a manager that has a leader.
func (p *statusPage) current() bool { return p != nil && p.Leaderless == nil && p.Machine == nil }

func (p *statusPage) allNodesReady() bool { return p.current() && p.Nodes.Well == p.Nodes.Of }

func (p *statusPage) stack(name string) stackStatus {
	for _, s := range p.Stacks {
		if s.Name == name {
			return s
		}
	}
	return stackStatus{}
}

// deploymentProblems are the problem kinds that concern git, a release or a backup. They do not indicate that
// a running service is unreachable.
var deploymentProblems = []string{"GIT", "FAIL", "WARN", "ASK", "WAIT", "HOLD", "ROLL"}

var nodeName = regexp.MustCompile(`\bn[0-9]+\b`)

// reportsReachable reports whether p implies that a stack is reachable through a node. That is the
// case if the stack is healthy and no reported problem could affect the stack or the node.
func (p *statusPage) reportsReachable(stack, node string) bool {
	if !p.current() || p.stack(stack).Runtime != "healthy" {
		return false
	}
	return !slices.ContainsFunc(p.Problems, func(found problem) bool {
		switch {
		case slices.Contains(deploymentProblems, found.Kind):
			return false
		case found.Kind == "NODE":
			named := nodeName.FindAllString(found.Subject+" "+found.Text, -1)
			return len(named) == 0 || slices.Contains(named, node) || len(named) < p.Nodes.Of-p.Nodes.Well
		}
		return found.Subject == stack || p.stack(found.Subject).Name == ""
	})
}

// unsettled returns the reasons why p does not show a converged cluster that has processed the
// given commit. A rolled-back release counts as processed.
func (p *statusPage) unsettled(nodes int, commit string) (reasons []string) {
	if !p.current() {
		return []string{"status: " + p.summary()}
	}
	if p.Nodes.Well != nodes {
		reasons = append(reasons, fmt.Sprintf("%d of %d nodes are ready", p.Nodes.Well, nodes))
	}
	if len(p.Sources) != 1 || !strings.HasSuffix(p.Sources[0].Head, commit) {
		reasons = append(reasons, fmt.Sprintf("commit %.7s was not fetched", commit))
	}
	for _, name := range []string{webStack, databaseStack} {
		if s := p.stack(name); !s.serves() || s.Sync != "synced" && s.Sync != "rolled-back" {
			reasons = append(reasons, fmt.Sprintf("%s is %s and %s", name, s.Runtime, s.Sync))
		}
	}
	return reasons
}

var command = regexp.MustCompile(`^gitswarm( [\w./:=@-]+)+$`)

// restartCommand is the one repair that is not a gitswarm command.
const restartCommand = "systemctl restart gitswarm"

// commands returns the repair commands that p suggests.
func (p *statusPage) commands() (found []string) {
	if p == nil {
		return nil
	}
	for _, problem := range p.Problems {
		if command.MatchString(problem.Command) {
			found = append(found, problem.Command)
		}
	}
	if p.Machine != nil && strings.Contains(p.Machine.Text, restartCommand) {
		found = append(found, restartCommand)
	}
	return found
}

// commandsToKeepData returns the option that loses the least data, for each first start that was cut short.
func (p *statusPage) commandsToKeepData() (found []string) {
	if p == nil {
		return nil
	}
	for _, problem := range p.Problems {
		options := problem.Advice.Options
		if problem.Code == "data-incomplete" && len(options) > 0 && command.MatchString(options[0].Command) {
			found = append(found, options[0].Command)
		}
	}
	return found
}

// summary returns p as one line, without text that changes every second.
func (p *statusPage) summary() string {
	switch {
	case p == nil:
		return "no response"
	case p.Machine != nil:
		return p.Machine.Text
	case p.Leaderless != nil:
		return "no leader"
	}
	text := fmt.Sprintf("%d/%d nodes", p.Nodes.Well, p.Nodes.Of)
	for _, s := range p.Stacks {
		text += fmt.Sprintf(", %s %s %s", s.Name, s.Runtime, s.Sync)
	}
	for _, found := range p.Problems {
		if found.Kind != "ROLL" {
			text += fmt.Sprintf(" [%s %s]", found.Kind, found.Subject)
		}
	}
	return text
}

func (p *statusPage) details() (text string) {
	if p == nil {
		return ""
	}
	for _, found := range p.Problems {
		if found.Kind != "ROLL" {
			text += fmt.Sprintf("\n  %s %s: %.300s → %s", found.Kind, found.Subject, found.Text, found.Command)
		}
	}
	return text
}
