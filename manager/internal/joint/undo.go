package joint

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/singlewriter"
	"github.com/gitswarm/gitswarm/swarm"
)

// A Loss is an address that a stack stops serving, or data that it stops writing.
type Loss struct {
	Address string // a domain or a published port
	Data    string // see swarm.Mount.WrittenData
	Service string // the writer of Data
}

// String names the loss. It omits Data, because a host path may contain a secret value.
func (l Loss) String() string {
	switch {
	case l.Address == "":
		return "service " + l.Service
	case strings.Contains(l.Address, "/"):
		return "port " + l.Address
	}
	return l.Address
}

func (l Loss) isIn(stack *swarm.Stack) bool {
	if l.Address != "" {
		return slices.Contains(addresses(stack, anyService), Item{Address: l.Address})
	}
	return singlewriter.Writes(stack, l.Data)
}

// Lost returns what a stack no longer serves after a change between two revisions. Either may be nil.
func Lost(before, after *swarm.Stack) (lost []Loss) {
	for _, item := range except(addresses(before, anyService), addresses(after, anyService)) {
		if loss := (Loss{Address: item.Address}); !slices.Contains(lost, loss) {
			lost = append(lost, loss)
		}
	}
	for _, w := range singlewriter.AbandonedWriters(before, after) {
		_, stays := after.Service(w.Service.Name)
		for _, mount := range w.Spec.Mounts {
			// The data guard asks about a service that stays without its data.
			if data := mount.WrittenData(w.Stack); data != "" && !stays {
				lost = append(lost, Loss{Data: data, Service: w.Service.Name})
			}
		}
	}
	return lost
}

// HealthySince returns the revisions, newest first, that a stack has run at or after a time and has left since.
func HealthySince(record swarm.StackRecord, since time.Time) (former []swarm.Rendered) {
	for _, ended := range record.History {
		if ended.Phase != swarm.PhaseHealthy {
			continue
		}
		if ended.To.Content != record.Accepted.Content {
			former = append(former, ended.To)
		}
		if ended.Began.Before(since) {
			break
		}
	}
	return former
}

// Stranded returns a risk for each loss that a giver had in one of its former revisions, and is not about to
// have again. The text names the rollback that returns it.
func Stranded(
	lost []Loss, giver swarm.StackName, next *swarm.Stack, former []swarm.Rendered, load func(swarm.Rendered) *swarm.Stack,
) (risks []swarm.Risk) {
	losesData := slices.ContainsFunc(lost, func(l Loss) bool { return l.Data != "" })
	for _, loss := range lost {
		at := slices.IndexFunc(former, func(r swarm.Rendered) bool { return loss.isIn(load(r)) })
		if at < 0 || loss.isIn(next) {
			continue
		}
		// The giver of an address can wait for it, but a second writer is refused while the first one stays.
		to := former[at].Revision.Short()
		remedy := fmt.Sprintf("unless you first run `gitswarm rollback %s %s`", giver, to)
		if losesData {
			remedy = "until you also roll that stack back to " + to
		}
		risks = append(risks, loss.risk(fmt.Sprintf("%s has moved here from stack %s, and goes offline %s", loss, giver, remedy)))
	}
	return risks
}

// Orphaned returns a risk for each loss that a stack gained since a time, in a commit that removed another stack.
// That stack's revisions are gone, so it is presumed to be the giver, and no rollback returns the loss to it.
func Orphaned(
	lost []Loss, record swarm.StackRecord, since time.Time,
	removed map[swarm.Revision]swarm.StackName, load func(swarm.Rendered) *swarm.Stack,
) (risks []swarm.Risk) {
	for _, loss := range lost {
		var gainedBy swarm.Revision
		for _, ended := range record.History {
			if !ended.Began.After(since) || ended.Phase == swarm.PhaseHealthy && !loss.isIn(load(ended.To)) {
				break
			}
			if removed[ended.To.Revision] != "" || ended.Phase == swarm.PhaseHealthy { // a later commit may have completed it
				gainedBy = ended.To.Revision
			}
		}
		if giver := removed[gainedBy]; giver != "" {
			risks = append(risks, loss.risk(fmt.Sprintf("%s came with %s, which removed stack %s, and goes offline "+
				"unless you revert that commit instead", loss, gainedBy.Short(), giver)))
		}
	}
	return risks
}

func (l Loss) risk(text string) swarm.Risk {
	return swarm.Risk{Code: swarm.RiskUndoneMove, Service: l.Service, Data: cmp.Or(l.Address, l.Data), Text: text}
}
