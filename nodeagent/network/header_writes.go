package network

import (
	"errors"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/hostfeatures"
)

// refusesHeaderWrites reports whether the kernel refuses rules that set a header field, as recent kernels
// do in a user namespace. NAT is not affected.
func refusesHeaderWrites() bool {
	return hostfeatures.Unprivileged() && errors.Is(tryRule(func(f family) rule { return newRule(f.sender().standIn(f.nobody)) }), unix.EPERM)
}

// omitHeaderWrites removes the rules that would make the kernel refuse the host's tables as a whole.
// They serve only special cases, which DESIGN.md lists.
func (s *space) omitHeaderWrites() {
	for _, f := range s.families() {
		t := s.tableOf(f)
		for name, c := range t.Chains {
			if !slices.ContainsFunc(c.Rules, rule.writesHeader) {
				continue
			}
			c.Rules = slices.DeleteFunc(slices.Clone(c.Rules), rule.writesHeader)
			if t.Chains[name] = c; len(c.Rules) == 0 {
				delete(t.Chains, name)
			}
		}
		// Replies to ::1 would be lost. After a refusal, a client of "localhost" tries 127.0.0.1.
		if _, publishes := t.Chains["published"]; publishes && f.name == ip6.name {
			t.prepend("published", newRule(within(f.daddr(), f.loopback), giveBack()))
		}
	}
}

func (r rule) writesHeader() bool {
	return slices.ContainsFunc(r.in, func(e expr.Any) bool {
		payload, ok := e.(*expr.Payload)
		return ok && payload.OperationType == expr.PayloadWrite
	})
}
