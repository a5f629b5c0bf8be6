package status

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// RouteCheck holds the state needed to diagnose how a URL is routed to a service.
type RouteCheck struct {
	URL   string // including the scheme
	Host  string // host part of URL
	Nodes Snapshot
	Found []swarm.FoundRoute // one per responding node
	Cert  swarm.HostStatus   // certificate status of Host; zero if the cluster does not know the domain
}

// Path returns the result of the check. The check fails if the nodes disagree on how the URL is
// routed.
func (c RouteCheck) Path() Path {
	if len(c.Found) == 0 {
		return c.failedPath(nil, Hop{Name: "machine", Text: "no node responded", Remedy: "gitswarm node ls"})
	}
	var failed, working []Path
	var failedNodes []string
	for _, found := range c.Found {
		if p := c.pathOn(found); p.OK {
			working = append(working, p)
		} else {
			failed, failedNodes = append(failed, p), append(failedNodes, c.Nodes.Hostname(found.Node))
		}
	}
	if len(failed) == 0 {
		return working[0]
	}
	if len(working) > 0 {
		slices.Sort(failedNodes)
		failed[0].Verdict += fmt.Sprintf(" (affects %s, but not %s)", FirstFew(failedNodes), otherNodes(len(working)))
	}
	return failed[0]
}

// pathOn returns the result of the check for one node.
func (c RouteCheck) pathOn(found swarm.FoundRoute) Path {
	node := Hop{Name: "machine", OK: true, Text: c.Nodes.Hostname(found.Node) + " accepts the request"}
	if found.Silent != "" {
		node.OK, node.Text = false, c.Nodes.Hostname(found.Node)+" "+found.Silent
		node.Remedy = "check the log on that node: journalctl -u gitswarm"
		return c.failedPath(nil, node)
	}
	hops := []Hop{node}

	route := Hop{Name: "route", OK: true, Text: found.Route + " of " + string(found.Service)}
	switch {
	case found.Service == "" && found.Scheme != "":
		route.OK, route.Text, route.Remedy = false, "only "+found.Scheme+":// has a route for this URL", "gitswarm route ls"
	case found.Service == "":
		route.OK, route.Text, route.Remedy = false, "no route matches "+c.URL, "gitswarm route ls"
	case found.Closed != "":
		route.OK, route.Text, route.Remedy = false, route.Text+" is closed: "+found.Closed, "gitswarm status "+string(found.Service.Stack())
	case found.Maintenance:
		route.OK, route.Text, route.Remedy = false, route.Text+" is in maintenance mode", endMaintenance
	}
	if !route.OK {
		return c.failedPath(hops, route)
	}
	hops = append(hops, route)

	if strings.HasPrefix(c.URL, "https://") {
		certificate := c.certificate(found.Expires)
		if !certificate.OK {
			return c.failedPath(hops, certificate)
		}
		hops = append(hops, certificate)
	}
	p := Path{From: c.URL, To: string(found.Service), OK: true}
	if found.To != "" {
		p.To, p.Verdict = found.To, "clients are redirected to "+found.To
		p.Hops = append(hops, Hop{Name: "redirect", OK: true, Text: found.To})
		return p
	}
	replicas := replicasHop(found)
	if len(found.Replicas) == 0 && slices.ContainsFunc(c.Nodes.Stacks, func(r swarm.StackRecord) bool { return r.Name == found.Service.Stack() && r.IsIdle() }) {
		replicas = Hop{Name: "replicas", OK: true, Text: "none: the preview is idle and starts on the next request"}
	}
	if !replicas.OK {
		return c.failedPath(hops, replicas)
	}
	p.Verdict, p.Hops = string(found.Service)+" serves "+c.URL, append(hops, replicas)
	return p
}

func (c RouteCheck) certificate(expires time.Time) Hop {
	hop := Hop{Name: "certificate", OK: true, Text: "valid until " + expires.Format(time.DateOnly)}
	switch {
	case expires.IsZero():
		hop.OK, hop.Text, hop.Remedy = false, "no certificate for "+c.Host, "gitswarm cert ls"
	case expires.Before(c.Nodes.Now):
		hop.OK, hop.Text, hop.Remedy = false, "the certificate expired on "+expires.Format(time.DateOnly), "gitswarm cert ls"
	case c.Cert.Issuer == swarm.IssuerCluster:
		hop.Text += ", self-signed (browsers show a warning)"
	}
	if c.Cert.Problem != "" {
		hop.Text += "; " + c.Cert.Problem
	}
	return hop
}

// replicasHop lists the replicas that receive requests. The hop fails if none is available.
func replicasHop(found swarm.FoundRoute) Hop {
	var available, unavailable []string
	for _, r := range found.Replicas {
		if r.Trouble == "" {
			available = append(available, string(r.Task))
		} else {
			unavailable = append(unavailable, string(r.Task)+" "+r.Trouble)
		}
	}
	hop := Hop{Name: "replicas", OK: len(available) > 0, Text: strings.Join(append(available, unavailable...), ", ")}
	if len(found.Replicas) == 0 {
		hop.Text = "no replica of " + string(found.Service) + " is healthy"
	}
	if !hop.OK {
		hop.Remedy = "gitswarm status " + string(found.Service.Stack())
	}
	return hop
}

func (c RouteCheck) failedPath(hops []Hop, last Hop) Path {
	return Path{From: c.URL, Verdict: last.Text, Remedy: last.Remedy, Hops: append(hops, last)}
}

func otherNodes(n int) string {
	if n == 1 {
		return "1 other node"
	}
	return fmt.Sprintf("%d other nodes", n)
}
