package store

import "github.com/gitswarm/gitswarm/swarm"

// Audit events have a table of their own, so that neither they nor routine events evict the others.
// Only Command.Audit writes to it, so replaying a log without that command leaves it empty.
const tableAudit = "audit"

// audit stores an audit event. The table is a ring until a command asks to keep its events. From then on,
// only Command.Archive removes them.
func (ch *change) audit(e swarm.Event, keep bool) {
	ch.appendEvent(tableAudit, &ch.meta.Audits, e)
	if ch.meta.KeepsAudits = ch.meta.KeepsAudits || keep; !ch.meta.KeepsAudits {
		ch.evictEvent(tableAudit, ch.meta.Audits)
	}
}
