package news

import (
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Batching and rate limiting of notifications.
const (
	debounce        = 5 * time.Second // after the latest notification
	maxBatchDelay   = 30 * time.Second
	maxCommitDelay  = 10 * time.Minute // for successes while other stacks of the commit are rolling out
	rateLimitWindow = 15 * time.Minute
	minSendInterval = 30 * time.Second // between messages; doubles with each message in rateLimitWindow
	maxSendInterval = 2 * time.Minute
)

// maxQueued is the maximum number of notifications in an outbox. Any further notifications are
// counted but not stored.
const maxQueued = 300

// notificationTTL is how long an undelivered notification is kept before it is dropped.
const notificationTTL = 24 * time.Hour

// Enqueue returns box with the given notifications appended.
func Enqueue(box swarm.Outbox, more ...swarm.Notification) swarm.Outbox {
	all := append([]swarm.Notification(nil), box.News...) // copy: the old slice is shared
	for _, n := range more {
		if len(all) < maxQueued {
			all = append(all, n)
		} else {
			box.More++
		}
	}
	box.News = all
	return box
}

// Ack removes delivered notifications from an outbox and returns the result. The sent argument is
// the part of the outbox that the delivered message was built from.
func Ack(box, sent swarm.Outbox) swarm.Outbox {
	return swarm.Outbox{News: append([]swarm.Notification(nil), box.News[min(len(sent.News), len(box.News)):]...), More: max(box.More-sent.More, 0), Sent: sent.Sent + 1}
}

// BeginSend marks the notifications in an outbox as in flight. It returns the updated outbox and
// the notifications to send. After a failed attempt it returns the same notifications again, so
// that the retry is identical. Notifications that were queued in the meantime go into the next
// message.
func BeginSend(box swarm.Outbox) (updated, sent swarm.Outbox) {
	if box.Leaving == 0 {
		box.Leaving = len(box.News) + box.More
	}
	sent = box
	sent.News, sent.More = box.News[:min(box.Leaving, len(box.News))], max(box.Leaving-len(box.News), 0)
	return box, sent
}

// DropExpired returns box without its expired notifications.
func DropExpired(box swarm.Outbox, now time.Time) swarm.Outbox {
	for len(box.News) > 0 && now.Sub(box.News[0].At) > notificationTTL {
		box.News, box.Leaving = box.News[1:], max(box.Leaving-1, 0)
	}
	if len(box.News) == 0 {
		box.More, box.Leaving = 0, 0
	}
	return box
}

// Due returns when to send the notifications in an outbox as one message. The outbox must not be
// empty. The sent argument lists the times of earlier messages, oldest first. The inProgress
// argument is the set of commits that are still being rolled out.
func Due(box swarm.Outbox, sent []time.Time, inProgress map[swarm.Revision]bool, now time.Time) time.Time {
	first, last := box.News[0].At, box.News[len(box.News)-1].At
	due := earlier(last.Add(debounce), first.Add(maxBatchDelay))
	if awaitsMoreStacks(box, inProgress) {
		due = first.Add(maxCommitDelay)
	}
	interval := minSendInterval
	for i, at := range sent {
		if now.Sub(at) > rateLimitWindow {
			continue
		}
		if next := at.Add(interval); i == len(sent)-1 && next.After(due) {
			due = next
		}
		interval = min(2*interval, maxSendInterval)
	}
	return due
}

// awaitsMoreStacks reports whether more notifications are expected for a commit in the outbox. This
// is the case if the outbox holds only successes and one of their commits is still rolling out to
// other stacks.
func awaitsMoreStacks(box swarm.Outbox, inProgress map[swarm.Revision]bool) bool {
	more := false
	for _, n := range box.News {
		if n.Event != swarm.NewsHealthy {
			return false
		}
		more = more || inProgress[n.Revision]
	}
	return more
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

// UnderWay returns the commits that are being rolled out to at least one stack.
func UnderWay(stacks []swarm.StackRecord) map[swarm.Revision]bool {
	all := make(map[swarm.Revision]bool)
	for _, r := range stacks {
		if r.Problem == nil && !r.Frozen() && (!r.Rollout.Phase.Ended() || r.Rollout.To.Content != r.Accepted.Content) {
			all[r.Accepted.Revision] = true
		}
	}
	return all
}
