// Package observation defines how the leader asks nodes what the routes of a service respond. It neither
// measures nor judges the responses.
package observation

import (
	"cmp"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// MaxWindow is the age of the oldest requests that nodes count.
const MaxWindow = 5 * time.Minute

// OngoingWindow is how long failures count as ongoing after the last one.
const OngoingWindow = 15 * time.Second

// Query asks one node about one service. It uses ages, so that clocks need not agree.
type Query struct {
	Service    swarm.ServiceID `cbor:"1,keyasint,omitempty"`
	Window     time.Duration   `cbor:"2,keyasint,omitempty"` // for Report.Visitors
	WarmWindow time.Duration   `cbor:"3,keyasint,omitempty"` // for Report.Warm
	Baseline   bool            `cbor:"9,keyasint,omitempty"` // Window ends where the stack last changed

	// With Task, the node requests the roots from that replica, once it has applied the routes with this digest.
	Task    swarm.TaskID  `cbor:"4,keyasint,omitempty"`
	OldTask swarm.TaskID  `cbor:"5,keyasint,omitempty"`
	Routes  swarm.Digest  `cbor:"6,keyasint,omitempty"`
	Timeout time.Duration `cbor:"7,keyasint,omitempty"` // of the requests for the roots
	Ports   []swarm.Port  `cbor:"8,keyasint,omitempty"` // like Routes, for a service that has none

	// Withheld are routes that the service has yet to take over. Their roots are requested too.
	Withheld []swarm.Route `cbor:"10,keyasint,omitempty"`
}

// Report is the response to a Query, or the sum of several.
type Report struct {
	Visitors swarm.ResponseCounts `cbor:"1,keyasint,omitzero"`
	Warm     swarm.ResponseCounts `cbor:"2,keyasint,omitzero"` // the requests that began after the warm-up

	Roots    []swarm.RootResponse `cbor:"3,keyasint,omitempty"`
	OldRoots []swarm.RootResponse `cbor:"4,keyasint,omitempty"` // of OldTask; requested only if one of Roots has failed

	Ongoing bool `cbor:"5,keyasint,omitempty"` // one of Visitors has failed within OngoingWindow
	Overdue bool `cbor:"6,keyasint,omitempty"` // a visitor is waiting unusually long, and may turn out to have failed
}

// Result is what the leader knows about a swarm.ResponseWatch.
type Result struct {
	Key   uint64
	Began time.Time
	At    time.Time // when Report was requested; zero until there is one
	Report

	// CountedFrom is when the roots began to work. Visitors' earlier requests met an application that was starting.
	CountedFrom time.Time
}

// Judged returns a service's rollback_on_errors, or its default.
func Judged(service *swarm.Service, clusterDefault bool) bool {
	if service.RollbackOnErrors != nil {
		return *service.RollbackOnErrors
	}
	return clusterDefault || service.Canary.Weight > 0
}

// Forwards reports whether a route sends visitors' requests to replicas.
func Forwards(route swarm.Route) bool {
	return route.Port != 0 && route.Closed == "" && !route.Maintenance.Enabled && (route.Plain || route.TLS)
}

// TimedOut reports whether the node gave up on a root. The application may still be working on the request.
func TimedOut(root swarm.RootResponse) bool { return root.Status == 504 && root.Error != "" }

// OnLoopback reports whether a node can send a plain request to a published port at 127.0.0.1.
func OnLoopback(port swarm.Port) bool {
	return cmp.Or(port.Protocol, swarm.TCP) == swarm.TCP && !port.Host && !port.ProxyHeader &&
		slices.Contains([]string{"", "0.0.0.0", "127.0.0.1"}, port.Address)
}

// otherProtocols are the usual ports of servers that do not speak HTTP. Redis logs a request as an attack, and
// MySQL and SSH servers may block its sender.
var otherProtocols = []uint16{
	21, 22, 23, 53, 139, 389, 445, 636, 2222, // FTP, SSH, Telnet, DNS, SMB, LDAP
	25, 110, 143, 465, 587, 993, 995, 1025, // mail
	1433, 1521, 3306, 5432, 6379, 6432, 7687, 9042, 11211, 26257, 26379, 27017, 33060, // databases
	1883, 2181, 4222, 5671, 5672, 8883, 9092, // message brokers
}

// MayServeHTTP reports whether a published port gets a request. Only the response shows whether it speaks HTTP.
func MayServeHTTP(port swarm.Port) bool {
	return OnLoopback(port) && !slices.Contains(otherProtocols, port.Target)
}

// CanObserve reports whether a node is up and understands a Query.
func CanObserve(node swarm.Node) bool {
	return node.State != swarm.NodeDown && node.Description.Level >= swarm.ChangeLevel
}
