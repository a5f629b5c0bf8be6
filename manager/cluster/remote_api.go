package cluster

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/claims"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// changeAPI changes the remote API's settings, unless that would take a domain or port that is in use.
func changeAPI(s *swarm.APISettings, change control.APIChange, view *store.View) error {
	next := swarm.APISettings{
		Listen: *cmp.Or(change.Listen, &s.Listen), Domain: *cmp.Or(change.Domain, &s.Domain),
		LoginHeader: *cmp.Or(change.LoginHeader, &s.LoginHeader), LoginProxies: *cmp.Or(change.LoginProxies, &s.LoginProxies),
	}
	if len(next.LoginProxies) > 0 {
		next.LoginHeader = cmp.Or(next.LoginHeader, "X-Forwarded-User")
	}
	for _, endpoint := range view.Endpoints() {
		if next.Domain != s.Domain && claims.UsesDomain(endpoint.Routes, next.Domain) {
			return failure.Conflict(fmt.Sprintf("%s is a domain of %s", next.Domain, endpoint.Service), "choose a domain that no stack uses")
		}
	}
	if _, port, err := net.SplitHostPort(next.Listen); err == nil && next.Listen != s.Listen {
		if user := portUser(view, port); user != "" {
			return failure.Conflict(fmt.Sprintf("port %s is used by %s", port, user), "choose another port, such as :2380, or use --api-domain")
		}
	}
	*s = next
	return nil
}

// portUser returns the part of the cluster that uses a TCP port on the managers, or "".
func portUser(view *store.View, port string) string {
	if port == "80" || port == "443" {
		return "the reverse proxy"
	}
	if port == strconv.Itoa(swarm.PeerPort) {
		return "transfers between nodes"
	}
	for _, node := range view.Nodes() {
		if _, own, _ := net.SplitHostPort(node.Description.Address); own == port {
			return "connections between nodes"
		}
	}
	same := func(p swarm.Port) bool {
		return cmp.Or(p.Protocol, swarm.TCP) == swarm.TCP && strconv.Itoa(int(p.Published)) == port
	}
	for _, endpoint := range view.Endpoints() {
		if slices.ContainsFunc(endpoint.Ports, same) {
			return string(endpoint.Service)
		}
	}
	return ""
}
