package router

import (
	"cmp"
	"fmt"
	"net/netip"
	"reflect"
	"slices"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/internal/util/persistent"
	"github.com/gitswarm/gitswarm/swarm"
)

// Table is the routing table: the complete configuration that the daemon sends to the router,
// either in full or as a delta. Every list is sorted by key.
type Table struct {
	Level        int           `cbor:"1,keyasint,omitempty"` // format version; a router rejects a level above its own
	Change       bool          `cbor:"2,keyasint,omitempty"` // the table is a delta from the previous one
	Routes       []Entry       `cbor:"3,keyasint,omitempty"`
	Targets      []Target      `cbor:"4,keyasint,omitempty"`
	Certificates []Certificate `cbor:"5,keyasint,omitempty"`
	Gone         *Gone         `cbor:"6,keyasint,omitempty"` // deltas only
	Settings     *Settings     `cbor:"7,keyasint,omitempty"` // nil in a delta if unchanged
	Pages        []Page        `cbor:"20,keyasint,omitempty"`

	Previews []swarm.AssignedPreview `cbor:"540,keyasint,omitempty"`
}

// tableLevel is the version of the table format that this build supports. An older router ignores
// fields that it does not know. Increment tableLevel when adding a field that restricts access, so
// that older routers reject the table instead.
const tableLevel = 1

// Entry is a route together with its cluster context.
type Entry struct {
	Stack   swarm.StackName            `cbor:"1,keyasint,omitempty"`
	Service swarm.ServiceID            `cbor:"2,keyasint,omitempty"`
	Route   swarm.Route                `cbor:"3,keyasint,omitzero"`
	Apart   bool                       `cbor:"6,keyasint,omitempty"` // the route has its own Target, keyed by the route's name
	Asked   map[string]swarm.ServiceID `cbor:"4,keyasint,omitempty"` // in-cluster forward auth services, by the host name in their URL
	OwnTLS  bool                       `cbor:"5,keyasint,omitempty"` // require the TLS server name (SNI) to match the request's host

	// ManagerRoots marks the route of the cluster's API. Its upstreams must be managers with a
	// certificate from one of these roots (PEM). Managers reject the protocols of an older router.
	ManagerRoots []byte `cbor:"265,keyasint,omitempty"`
}

// Target lists the replica addresses for one port of a service.
type Target struct {
	Service  swarm.ServiceID         `cbor:"1,keyasint,omitempty"`
	Port     uint16                  `cbor:"2,keyasint,omitempty"`
	Replicas map[swarm.TaskID]string `cbor:"3,keyasint,omitempty"` // "ip:port" as dialed by the router; "scheme://ip:port" overrides the route's scheme
	Route    string                  `cbor:"4,keyasint,omitempty"` // if set, only the route with this name uses the target
	Idling   swarm.Idling            `cbor:"5,keyasint,omitempty"`
	Split    *swarm.TrafficSplit     `cbor:"6,keyasint,omitempty"`
}

// Certificate is a TLS certificate and the server names it is used for.
type Certificate struct {
	Names []string `cbor:"1,keyasint,omitempty"` // "shop.example.org", "*.example.org", or "" for clients without SNI; no names makes it the default
	Chain []byte   `cbor:"2,keyasint,omitempty"` // PEM
	Key   []byte   `cbor:"3,keyasint,omitempty"` // PEM
}

// Page is the content of an error or maintenance page. Routes refer to it by digest.
type Page struct {
	Digest swarm.Digest `cbor:"1,keyasint,omitempty"`
	HTML   []byte       `cbor:"2,keyasint,omitempty"`
}

func (p Page) key() swarm.Digest { return p.Digest }
func byPage(a, b Page) int       { return cmp.Compare(a.Digest, b.Digest) }

func previewKey(p swarm.AssignedPreview) swarm.StackName { return p.Stack }
func byPreview(a, b swarm.AssignedPreview) int           { return cmp.Compare(a.Stack, b.Stack) }

// Settings holds the router-wide options.
type Settings struct {
	Trusted    []netip.Prefix    `cbor:"1,keyasint,omitempty"`  // proxies whose PROXY protocol and X-Forwarded-* headers are trusted
	Challenges map[string]string `cbor:"2,keyasint,omitempty"`  // ACME HTTP-01 key authorizations by token (RFC 8555, section 8.3)
	Resolvers  []string          `cbor:"4,keyasint,omitempty"`  // "ip:port" of the name servers used for external forward auth
	Access     bool              `cbor:"5,keyasint,omitempty"`  // enables the access log
	Listening  []swarm.HostPort  `cbor:"20,keyasint,omitempty"` // the HTTP and HTTPS ports, for redirects

	ClusterPorts []swarm.Port `cbor:"200,keyasint,omitempty"` // the router's ports and published ports; the only ports on the node that forward auth may reach

	Containers []netip.Prefix `cbor:"40,keyasint,omitempty"` // addresses of local containers, with their networks' prefix lengths; sorted
	NATAddress netip.Addr     `cbor:"41,keyasint,omitzero"`  // the node's public address, if it is behind 1:1 NAT

	PreviewSecrets map[swarm.StackName]PreviewSecrets `cbor:"510,keyasint,omitempty"` // of the previews with a login
}

// Gone lists the keys that a delta removes.
type Gone struct {
	Routes       []routeKey     `cbor:"1,keyasint,omitempty"`
	Targets      []targetKey    `cbor:"2,keyasint,omitempty"`
	Certificates []string       `cbor:"3,keyasint,omitempty"` // by Certificate.id
	Pages        []swarm.Digest `cbor:"20,keyasint,omitempty"`

	Previews []swarm.StackName `cbor:"540,keyasint,omitempty"`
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

// id returns the certificate's key in the table, which is its first name. The key is "" for the
// certificate for clients without SNI, and swarm.AnyHost for the default certificate.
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

// sorted returns a copy of t with its lists sorted and with Level and Settings set.
func (t *Table) sorted() *Table {
	sorted := *t
	sorted.Level = tableLevel
	sorted.Routes = persistent.Sorted(t.Routes, byRoute)
	sorted.Targets = persistent.Sorted(t.Targets, byTarget)
	sorted.Certificates = persistent.Sorted(t.Certificates, byCertificate)
	sorted.Pages = persistent.Sorted(t.Pages, byPage)
	sorted.Previews = persistent.Sorted(t.Previews, byPreview)
	if sorted.Settings == nil {
		sorted.Settings = new(Settings)
	}
	return &sorted
}

// hasTarget reports whether t has a target with the given key.
func (t *Table) hasTarget(key targetKey) bool {
	return slices.ContainsFunc(t.Targets, func(target Target) bool { return target.key() == key })
}

// diff returns the delta from prev to t, or nil if they are equal. Both must be sorted.
func (t *Table) diff(prev *Table) *Table {
	delta, removed := Table{Level: tableLevel, Change: true}, Gone{}
	delta.Routes, removed.Routes = diffList(prev.Routes, t.Routes, byRoute, Entry.key)
	delta.Targets, removed.Targets = diffList(prev.Targets, t.Targets, byTarget, Target.key)
	delta.Certificates, removed.Certificates = diffList(prev.Certificates, t.Certificates, byCertificate, Certificate.id)
	delta.Pages, removed.Pages = diffList(prev.Pages, t.Pages, byPage, Page.key)
	delta.Previews, removed.Previews = diffList(prev.Previews, t.Previews, byPreview, previewKey)
	if !reflect.DeepEqual(prev.Settings, t.Settings) {
		delta.Settings = t.Settings
	}
	if len(removed.Routes)+len(removed.Targets)+len(removed.Certificates)+len(removed.Pages)+len(removed.Previews) > 0 {
		delta.Gone = &removed
	}
	if reflect.DeepEqual(delta, Table{Level: tableLevel, Change: true}) {
		return nil
	}
	return &delta
}

// diffList returns the items that were added or modified and the keys of those that were removed.
func diffList[T any, K comparable](prev, next []T, order func(a, b T) int, key func(T) K) (updated []T, removed []K) {
	equal := func(a, b T) bool { return reflect.DeepEqual(a, b) }
	old, updated := persistent.Changed(prev, next, order, equal)
	present := map[K]bool{}
	for _, item := range updated {
		present[key(item)] = true
	}
	for _, item := range old {
		if !present[key(item)] {
			removed = append(removed, key(item))
		}
	}
	return updated, removed
}

// decodeTable decodes a table. If it is a delta, decodeTable applies it to prev and returns the
// full result.
func decodeTable(data []byte, prev *Table) (*Table, error) {
	t := new(Table)
	if err := codec.Decode(data, t); err != nil {
		return nil, fmt.Errorf("decode routing table: %w", err)
	}
	if t.Level > tableLevel {
		return nil, fmt.Errorf("routing table has level %d, but this build supports up to level %d", t.Level, tableLevel)
	}
	if !t.Change {
		return t.sorted(), nil
	}
	removed := cmp.Or(t.Gone, new(Gone))
	t.Routes = mergeList(prev.Routes, t.Routes, removed.Routes, byRoute, Entry.key)
	t.Targets = mergeList(prev.Targets, t.Targets, removed.Targets, byTarget, Target.key)
	t.Certificates = mergeList(prev.Certificates, t.Certificates, removed.Certificates, byCertificate, Certificate.id)
	t.Pages = mergeList(prev.Pages, t.Pages, removed.Pages, byPage, Page.key)
	t.Previews = mergeList(prev.Previews, t.Previews, removed.Previews, byPreview, previewKey)
	t.Settings = cmp.Or(t.Settings, prev.Settings)
	t.Change, t.Gone = false, nil
	return t, nil
}

// mergeList applies updates and removals to prev. If there are none, it returns prev itself, not a
// copy.
func mergeList[T any, K comparable](prev, updated []T, removed []K, order func(a, b T) int, key func(T) K) []T {
	if len(updated)+len(removed) == 0 {
		return prev
	}
	replaced := map[K]bool{}
	for _, item := range removed {
		replaced[item] = true
	}
	for _, item := range updated {
		replaced[key(item)] = true
	}
	merged := slices.Clone(updated)
	for _, item := range prev {
		if !replaced[key(item)] {
			merged = append(merged, item)
		}
	}
	slices.SortFunc(merged, order)
	return merged
}
