package store

import (
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// CompleteFailover makes promoted standby copies the volumes.
type CompleteFailover struct {
	Loss   time.Duration  `cbor:"1,keyasint,omitempty"` // see swarm.Failover
	Desire []swarm.Desire `cbor:"2,keyasint,omitempty"` // stops the tasks on the old node, and excuses those that gave up

	Outside string `cbor:"3,keyasint,omitempty" json:",omitempty"` // path of a service's main data, if that was in none of the volumes
}

// checkFailover returns ErrStale unless the volumes' own data is unavailable and their copies on a
// node may replace it.
func (ch *change) checkFailover(volumes []swarm.KeptVolume, to swarm.NodeID) error {
	faulty := slices.ContainsFunc(volumes, func(v swarm.KeptVolume) bool { return v.Fault != "" })
	_, known := get[swarm.Node](ch.txn, tableNodes, string(to))
	for _, v := range volumes {
		reason := ""
		switch from, exists := get[swarm.Node](ch.txn, tableNodes, string(v.Node)); {
		case exists && from.State != swarm.NodeDown && !faulty:
			reason = "its node is up"
		case !known || v.Standby.Node != to || !v.Standby.Usable():
			reason = "it has no standby copy on " + ch.hostname(to)
		case v.Moving() || ch.restoring(v.ID):
			reason = "it is being moved or restored"
		default:
			continue
		}
		return fmt.Errorf("fail over volume %s: %s: %w", v.ID, reason, ErrStale)
	}
	return nil
}

func (ch *change) beginFailover(volumes []swarm.KeptVolume, to swarm.NodeID) error {
	if err := ch.checkFailover(volumes, to); err != nil {
		return err
	}
	for _, v := range volumes {
		v.Standby.Promotion, v.Standby.Waiting = swarm.Promotion{Began: ch.now, By: ch.by}, ""
		ch.writeVolume(v)
		ch.dropFormer(v.ID, to, false)
		ch.volumeEvent(v.ID, v.Node, "started failing over to "+ch.hostname(to)+ch.byWhom())
	}
	return nil
}

func (ch *change) abandonFailover(volumes []swarm.KeptVolume, reason string) {
	for _, v := range volumes {
		v.Standby.Promotion, v.Standby.Waiting = swarm.Promotion{}, reason
		ch.writeVolume(v)
		ch.volumeEvent(v.ID, v.Node, "did not fail over to "+ch.hostname(v.Standby.Node)+": "+reason)
	}
}

// completeFailover switches all volumes at once. Each old record is dropped with its Promotion
// intact, which is how noteSetAside recognizes it.
func (ch *change) completeFailover(volumes []swarm.KeptVolume, c CompleteFailover) error {
	for _, old := range volumes {
		to := volumes[0].Standby.Node
		if err := ch.checkFailover(volumes, to); err != nil {
			return err
		}
		if _, taken := get[swarm.KeptVolume](ch.txn, tableVolumes, volumeKey(old.ID, to)); taken {
			return fmt.Errorf("fail over volume %s: node %s has a volume with that name: %w", old.ID, ch.hostname(to), ErrStale)
		}
		next := swarm.KeptVolume{
			ID: old.ID, Node: to, Created: old.Created, Orphan: old.Orphan, Asked: old.Asked, Slots: old.Slots,
			Standby:  swarm.StandbyCopy{Policy: old.Standby.Policy},
			Failover: swarm.Failover{From: old.Node, To: to, At: ch.now, Loss: c.Loss, By: old.Standby.Promotion.By},
		}
		ch.nextGeneration(&next, promotedStamp(old))
		ch.writeVolume(next)
		ch.redirectFormer(old.ID, old.Node, to)

		old.Dropped, old.Aside, old.Held, old.Fault = ch.now, true, false, ""
		ch.writeVolume(old)
		if _, known := get[swarm.Node](ch.txn, tableNodes, string(old.Node)); !known {
			remove(ch.txn, tableVolumes, old) // a removed node confirms nothing
		}
		lost := "no writes were lost"
		if c.Outside != "" {
			lost = "ALL data in " + c.Outside + " was lost, because it was outside the volume"
		} else if c.Loss > 0 {
			lost = fmt.Sprintf("up to %s of writes were lost", (c.Loss + time.Second - 1).Truncate(time.Second))
		}
		ch.volumeEvent(old.ID, to, fmt.Sprintf("failed over from %s to %s; %s", ch.hostname(old.Node), ch.hostname(to), lost))
	}
	for _, desire := range c.Desire {
		ch.desire(desire)
	}
	return nil
}

// promotedStamp returns the stamp whose next generation identifies the data of a promoted copy. That
// generation supersedes the files on the old node, even if the copy is of other data.
func promotedStamp(old swarm.KeptVolume) swarm.VolumeStamp {
	stamp := old.Standby.Stamp
	if stamp.UID == "" || stamp.UID == old.Stamp.UID {
		return old.Stamp
	}
	stamp.Generation, stamp.Replaces = max(stamp.Generation, old.Stamp.Generation), old.Stamp.UID
	return stamp
}

// noteSetAside announces the expiry of the data that a node held before a failover. It is called
// when the node confirms that it has removed a dropped volume.
func (ch *change) noteSetAside(old swarm.KeptVolume) {
	if _, known := get[swarm.Node](ch.txn, tableNodes, string(old.Node)); !known || old.Standby.Promotion.Began.IsZero() {
		return
	}
	for _, v := range ch.copiesOf(old.ID) {
		if v.Current() && v.Failover.From == old.Node {
			v.Failover.SetAside = ch.now
			ch.writeVolume(v)
		}
	}
	ch.volumeEvent(old.ID, old.Node, fmt.Sprintf("has its data from before the failover set aside on %s, in volumes/.aside/%s under the data directory; it is deleted after %s",
		ch.hostname(old.Node), old.ID, ch.now.Add(swarm.SetAsideFor).Format("2006-01-02 15:04 UTC")))
}
