package router

import (
	"cmp"
	"fmt"
	"net/netip"
	"reflect"
	"slices"

	"github.com/gitswarm/gitswarm/internal/codec"
	"github.com/gitswarm/gitswarm/internal/persistent"
	"github.com/gitswarm/gitswarm/swarm"
)

// Table is all that a router serves by: what the daemon sends it, whole or as a change.
// Every list is in the order of its keys.
type Table struct {
	Level        int           `cbor:"1,keyasint,omitempty"` // a router of a lower one would misunderstand this table, and refuses it
	Change       bool          `cbor:"2,keyasint,omitempty"` // the lists hold what differs from the last table
	Routes       []Entry       `cbor:"3,keyasint,omitempty"`
	Targets      []Target      `cbor:"4,keyasint,omitempty"`
	Certificates []Certificate `cbor:"5,keyasint,omitempty"`
	Gone         *Gone         `cbor:"6,keyasint,omitempty"` // of a change
	Settings     *Settings     `cbor:"7,keyasint,omitempty"` // nil in a change that leaves them
}

// level is what this build understands. It grows when a table can say something that an
// older router would pass over, and that opens more than was meant.
const level = 1

// Entry is a route with what the cluster knows of it.
type Entry struct {
	Stack   swarm.StackName            `cbor:"1,keyasint,omitempty"`
	Service swarm.ServiceID            `cbor:"2,keyasint,omitempty"`
	Route   swarm.Route                `cbor:"3,keyasint,omitzero"`
	Apart   bool                       `cbor:"6,keyasint,omitempty"` // its Target has its name
	Asked   map[string]swarm.ServiceID `cbor:"4,keyasint,omitempty"` // services of the cluster, by the host names that URLs of AskSteps have for them
	OwnTLS  bool                       `cbor:"5,keyasint,omitempty"` // only on connections that were opened for the host name that a request asks for
}

// Target is where the replicas of a service answer that listen on one port.
type Target struct {
	Service  swarm.ServiceID         `cbor:"1,keyasint,omitempty"`
	Port     uint16                  `cbor:"2,keyasint,omitempty"`
	Replicas map[swarm.TaskID]string `cbor:"3,keyasint,omitempty"` // "ip:port" for connections from this process; "https://ip:port" if it speaks something else than its routes say
	Route    string                  `cbor:"4,keyasint,omitempty"` // only the one of that name leads there
	Idling   swarm.Idling            `cbor:"5,keyasint,omitempty"`
}

// Certificate is what clients are shown who ask for one of its names.
type Certificate struct {
	Names []string `cbor:"1,keyasint,omitempty"` // "shop.example.org", "*.example.org", "" for clients that name no host; none means that it is for all others
	Chain []byte   `cbor:"2,keyasint,omitempty"` // PEM
	Key   []byte   `cbor:"3,keyasint,omitempty"` // PEM
}

// Settings are those of the whole router.
type Settings struct {
	Trusted    []netip.Prefix    `cbor:"1,keyasint,omitempty"` // balancers in front: they say who the client is, by PROXY protocol or X-Forwarded-*
	Challenges map[string]string `cbor:"2,keyasint,omitempty"` // answers to a certificate authority (RFC 8555, section 8.3), by their token
	Resolvers  []string          `cbor:"4,keyasint,omitempty"` // "ip:port" of name servers, for AskSteps outside of the cluster
	Access     bool              `cbor:"5,keyasint,omitempty"` // requests are logged

	ClusterPorts []swarm.Port `cbor:"200,keyasint,omitempty"` // of the node: the router's own and published ones, the only ones that AskSteps may reach
}

// Gone names what is no more.
type Gone struct {
	Routes       []routeKey  `cbor:"1,keyasint,omitempty"`
	Targets      []targetKey `cbor:"2,keyasint,omitempty"`
	Certificates []string    `cbor:"3,keyasint,omitempty"` // first names
}

type routeKey struct {
	Stack swarm.StackName `cbor:"1,keyasint,omitempty"`
	Name  string          `cbor:"2,keyasint,omitempty"`
}

type targetKey struct {
	Service swarm.ServiceID `cbor:"1,keyasint,omitempty"`
	Port    uint16          `cbor:"2,keyasint,omitempty"`
	Route   string          `cbor:"3,keyasint,omitempty"`
}

func (e Entry) key() routeKey   { return routeKey{e.Stack, e.Route.Name} }
func (t Target) key() targetKey { return targetKey{t.Service, t.Port, t.Route} }

// id is the first name. It is empty in the certificate for clients that name no host.
func (c Certificate) id() string {
	if len(c.Names) == 0 {
		return swarm.AnyHost
	}
	return c.Names[0]
}

func compareRoutes(a, b routeKey) int {
	return cmp.Or(cmp.Compare(a.Stack, b.Stack), cmp.Compare(a.Name, b.Name))
}

func compareTargets(a, b targetKey) int {
	return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Port, b.Port), cmp.Compare(a.Route, b.Route))
}

func byRoute(a, b Entry) int             { return compareRoutes(a.key(), b.key()) }
func byTarget(a, b Target) int           { return compareTargets(a.key(), b.key()) }
func byCertificate(a, b Certificate) int { return cmp.Compare(a.id(), b.id()) }

// sorted puts the lists in order.
func (t *Table) sorted() *Table {
	all := *t
	all.Level = level
	all.Routes = persistent.Sorted(t.Routes, byRoute)
	all.Targets = persistent.Sorted(t.Targets, byTarget)
	all.Certificates = persistent.Sorted(t.Certificates, byCertificate)
	if all.Settings == nil {
		all.Settings = new(Settings)
	}
	return &all
}

// changeFrom returns the table for a router that has the one before; nil if nothing
// differs. Both are sorted.
func (t *Table) changeFrom(before *Table) *Table {
	change, gone := Table{Level: level, Change: true}, Gone{}
	change.Routes, gone.Routes = changed(before.Routes, t.Routes, byRoute, Entry.key)
	change.Targets, gone.Targets = changed(before.Targets, t.Targets, byTarget, Target.key)
	change.Certificates, gone.Certificates = changed(before.Certificates, t.Certificates, byCertificate, Certificate.id)
	if !reflect.DeepEqual(before.Settings, t.Settings) {
		change.Settings = t.Settings
	}
	if len(gone.Routes)+len(gone.Targets)+len(gone.Certificates) > 0 {
		change.Gone = &gone
	}
	if reflect.DeepEqual(change, Table{Level: level, Change: true}) {
		return nil
	}
	return &change
}

// changed lists what came or differs, and the keys of what is no more.
func changed[T any, K comparable](before, now []T, order func(a, b T) int, key func(T) K) (come []T, gone []K) {
	equal := func(a, b T) bool { return reflect.DeepEqual(a, b) }
	old, come := persistent.Changed(before, now, order, equal)
	stays := map[K]bool{}
	for _, each := range come {
		stays[key(each)] = true
	}
	for _, each := range old {
		if !stays[key(each)] {
			gone = append(gone, key(each))
		}
	}
	return come, gone
}

// readTable returns the whole table, of a change by what it changes.
func readTable(text []byte, last *Table) (*Table, error) {
	t := new(Table)
	if err := codec.Decode(text, t); err != nil {
		return nil, fmt.Errorf("read the router's table: %w", err)
	}
	if t.Level > level {
		return nil, fmt.Errorf("the router's table is of level %d, and this build understands %d", t.Level, level)
	}
	if !t.Change {
		return t.sorted(), nil
	}
	gone := cmp.Or(t.Gone, new(Gone))
	t.Routes = merge(last.Routes, t.Routes, gone.Routes, byRoute, Entry.key)
	t.Targets = merge(last.Targets, t.Targets, gone.Targets, byTarget, Target.key)
	t.Certificates = merge(last.Certificates, t.Certificates, gone.Certificates, byCertificate, Certificate.id)
	t.Settings = cmp.Or(t.Settings, last.Settings)
	t.Change, t.Gone = false, nil
	return t, nil
}

// merge puts what came in the place of its likes. Without a change it returns last itself.
func merge[T any, K comparable](last, come []T, gone []K, order func(a, b T) int, key func(T) K) []T {
	if len(come)+len(gone) == 0 {
		return last
	}
	replaced := map[K]bool{}
	for _, each := range gone {
		replaced[each] = true
	}
	for _, each := range come {
		replaced[key(each)] = true
	}
	all := slices.Clone(come)
	for _, each := range last {
		if !replaced[key(each)] {
			all = append(all, each)
		}
	}
	slices.SortFunc(all, order)
	return all
}
