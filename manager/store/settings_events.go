package store

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// recordAccessChanges adds an event for each change to the grants and the remote API's settings.
func (ch *change) recordAccessChanges(old, next swarm.ClusterSettings) {
	ch.recordGrants("policy grant was added: ", next.Grants, old.Grants)
	ch.recordGrants("policy grant was revoked: ", old.Grants, next.Grants)
	record := func(changed bool, setting, value string) {
		if changed {
			ch.event(swarm.Event{Kind: "cluster", Text: "the API's " + setting + " was set to " + cmp.Or(value, "none") + ch.byWhom()})
		}
	}
	was, is := old.API, next.API
	record(was.Listen != is.Listen, "listen address", is.Listen)
	record(was.Domain != is.Domain, "domain", is.Domain)
	record(was.LoginHeader != is.LoginHeader || !slices.Equal(was.LoginProxies, is.LoginProxies), "login proxy header", is.LoginHeader)
}

// recordKVLimits adds an event if the limits of the key-value store changed. It does not name the
// defaults, which may differ between the builds that apply the log.
func (ch *change) recordKVLimits(old, next swarm.KVLimits) {
	record := func(was, is int64, limit, unit string) {
		value := fmt.Sprint(is, unit)
		if is == 0 {
			value = "its default"
		}
		if was != is {
			ch.event(swarm.Event{Kind: "cluster", Text: "the key-value store's " + limit + " limit was set to " + value + ch.byWhom()})
		}
	}
	record(old.ValueSize, next.ValueSize, "value size", " bytes")
	record(old.TotalSize, next.TotalSize, "total size", " bytes")
	record(int64(old.WriteRate), int64(next.WriteRate), "write rate", " per second")
	record(int64(old.Sessions), int64(next.Sessions), "session", "")
	record(int64(old.Watches), int64(next.Watches), "watch", "")
}

// recordGrants adds an event for each of grants that is not in except.
func (ch *change) recordGrants(text string, grants, except []swarm.ClusterGrant) {
	skip := make(map[swarm.Grant]bool, len(except))
	for _, g := range except {
		skip[g.Grant] = true
	}
	for _, g := range grants {
		if !skip[g.Grant] {
			ch.event(swarm.Event{Kind: "operator", Stack: g.Grant.Stack, Text: text + g.Grant.Arguments() + ch.byWhom()})
		}
	}
}
