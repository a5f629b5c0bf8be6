package store

import "github.com/gitswarm/gitswarm/swarm"

// Audit events have a ring of their own, so that neither they nor routine events evict the others.
// Only Command.Audit writes to it, so replaying a log without that command leaves it empty.
const tableAudit = "audit"

// audit puts an event into the audit ring.
func (ch *change) audit(e swarm.Event) { ch.appendEvent(tableAudit, &ch.meta.Audits, e) }
