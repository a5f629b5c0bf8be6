package news

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/shorten"
	"github.com/gitswarm/gitswarm/swarm"
)

// Message is the formatted text of a batch of notifications.
type Message struct {
	Title string   // one-line summary
	Lines []string // the full body
}

// Text returns the message body.
func (m Message) Text() string { return strings.Join(m.Lines, "\n") }

// Limits on the size of a message.
const (
	maxLines     = 15
	maxNames     = 8
	maxReasons   = 3
	maxReasonLen = 300 // in runes
)

// A group is a set of notifications that are described by one sentence.
type group struct {
	swarm.Notification          // the first notification
	names              []string // subjects of all notifications
	reasons            []string
	details            []string // of notifications about data safety, each with its subject
	affects            []string
}

// Compose formats the notifications in an outbox as one message. Failure reasons can quote
// container output, so they are included only if the reasons flag is set.
func Compose(box swarm.Outbox, reasons bool) Message {
	groups := groupNotifications(box.News)
	var m Message
	hidden := false
	for i, g := range groups {
		if i == maxLines {
			m.Lines = append(m.Lines, fmt.Sprintf("and %d more", len(groups)-i))
			break
		}
		m.Lines = append(m.Lines, g.sentence())
		m.Lines = append(m.Lines, g.detailLines()...)
		for _, affected := range g.affects[:min(len(g.affects), maxReasons)] {
			m.Lines = append(m.Lines, "  affects "+affected)
		}
		for _, reason := range g.reasons {
			if reasons {
				m.Lines = append(m.Lines, "  "+reason)
			}
			hidden = hidden || !reasons
		}
	}
	if box.More > 0 {
		m.Lines = append(m.Lines, fmt.Sprintf("and %d more notifications", box.More))
	}
	if hidden {
		m.Lines = append(m.Lines, "run `gitswarm status` for details")
	}

	m.Title = groups[0].sentence()
	if len(groups) > 1 || box.More > 0 {
		m.Title = summary(box)
	}
	return m
}

// groupNotifications groups notifications that can share a sentence. Notifications about the same
// subject, such as one stack, stay in order. The last sentence about a subject therefore gives its
// current state.
func groupNotifications(all []swarm.Notification) []*group {
	var groups []*group
	found := make(map[swarm.Notification]int) // index into groups
	latest := make(map[[2]string]int)         // index into groups, by kind and name
	for _, n := range all {
		name := string(n.Stack) + n.Node + string(n.Source) + n.FloatingIP // exactly one is set
		if n.CronJob != "" {
			name += "/" + n.CronJob
		}
		if n.Data.Kind != "" {
			name = cmp.Or(n.Data.Volume+n.Data.Target+n.Data.Image, name)
		}
		kind := kindOf(n) + n.Data.Kind
		if n.Problem.Summary != "" {
			kind, name = n.Problem.Code, strings.TrimSuffix(n.Problem.Subject+"/"+n.CronJob, "/")
		}
		key := swarm.Notification{Event: n.Event, Revision: n.Revision, Plan: n.Plan, Again: n.Again, Node: kind, Environment: n.Environment}
		key.Change = n.Change
		subject := [2]string{kind, name}
		idx, exists := found[key]
		if !exists || idx < latest[subject] {
			idx = len(groups)
			groups = append(groups, &group{Notification: n})
		}
		found[key], latest[subject] = idx, idx
		g := groups[idx]
		if !slices.Contains(g.names, name) {
			g.names = append(g.names, name)
			if n.Problem.Affects != "" {
				g.affects = append(g.affects, n.Problem.Affects)
			}
			if n.Data.Detail != "" {
				g.details = append(g.details, name+": "+n.Data.Detail)
			}
		}
		if n.Why != "" && len(g.reasons) < maxReasons {
			g.reasons = append(g.reasons, name+": "+truncate(n.Why))
		}
	}
	return groups
}

func kindOf(n swarm.Notification) string {
	switch {
	case n.Node != "":
		return "node"
	case n.Source != "":
		return "source"
	case n.FloatingIP != "":
		return "floating IP"
	case n.CronJob != "":
		return "cron job"
	case n.Data.Volume != "":
		return "volume"
	case n.Data.Target != "":
		return "target"
	case n.Data.Image != "":
		return "image"
	}
	return "stack"
}

// truncate collapses text to one line of at most maxReasonLen runes.
func truncate(reason string) string {
	return shorten.Runes(strings.Join(strings.Fields(reason), " "), maxReasonLen)
}

// sentence describes the group, for example "stacks shop and blog were rolled back: main@3f2c91a by
// Ana".
func (g *group) sentence() string {
	if g.Problem.Summary != "" {
		return g.problemSentence()
	}
	names := g.names
	kind := kindOf(g.Notification)
	if len(names) > 1 {
		kind += "s"
	}
	text := kind + " " + joinNames(names)
	if more := len(names) - maxNames; more > 0 {
		text = fmt.Sprintf("%d %s (%s and %d more)", len(names), kind, strings.Join(names[:maxNames], ", "), more)
	}
	if g.Environment != "" {
		text += " in " + g.Environment
	}
	switch {
	case g.Data.Kind != "":
		return g.dataSentence(text)
	case g.Event == swarm.NewsHealthy && g.Node != "":
		text += " became reachable again"
	case g.Event == swarm.NewsDegraded && g.Node != "":
		text += " cannot exchange container traffic with other nodes"
	case g.Event == swarm.NewsDegraded && g.FloatingIP != "":
		text += " cannot move to some nodes"
	case g.Event == swarm.NewsHealthy && g.Source != "":
		text += " became readable again"
	default:
		text += " " + phrase(g.Event, len(names) > 1)
		if g.Again {
			text += " again"
		}
	}
	text += origin(g.Notification)
	if g.Plan != "" {
		text += "; to approve, run: gitswarm approve " + g.Plan
	}
	return text
}

// problemSentence describes a group by the meaning of its code, for example "w2: disk-low: The node is low on
// disk space. Run: gitswarm image prune --node w2".
func (g *group) problemSentence() string {
	subjects, command := joinNames(g.names), cmp.Or(g.Problem.Command, "gitswarm status")
	if more := len(g.names) - maxNames; more > 0 {
		subjects = fmt.Sprintf("%s and %d more", strings.Join(g.names[:maxNames], ", "), more)
	}
	switch {
	case g.Event == swarm.NewsHealthy:
		return fmt.Sprintf("%s: %s is resolved", subjects, g.Problem.Code)
	case len(g.names) > 1:
		command = "gitswarm status"
	}
	return fmt.Sprintf("%s: %s: %s Run: %s", subjects, g.Problem.Code, g.Problem.Summary, command)
}

// joinNames formats names as "a, b and c".
func joinNames(names []string) string {
	last := len(names) - 1
	if last == 0 {
		return names[0]
	}
	return strings.Join(names[:last], ", ") + " and " + names[last]
}

func phrase(event swarm.NotificationEvent, plural bool) string {
	forms := map[swarm.NotificationEvent][2]string{
		swarm.NewsRolledBack: {"was rolled back", "were rolled back"},
		swarm.NewsFailed:     {"failed", "failed"},
		swarm.NewsRefused:    {"was refused", "were refused"},
		swarm.NewsApproval:   {"needs approval", "need approval"},
		swarm.NewsWaiting:    {"is waiting for a missing resource", "are waiting for missing resources"},
		swarm.NewsHealthy:    {"is healthy", "are healthy"},
		swarm.NewsDegraded:   {"lost replicas", "lost replicas"},
		swarm.NewsDown:       {"is down", "are down"},
		swarm.NewsNodeLost:   {"is unreachable", "are unreachable"},
		swarm.NewsUnreadable: {"cannot be read", "cannot be read"},

		swarm.NewsCronFailed:  {"failed", "failed"},
		swarm.NewsCronOverdue: {"is overdue", "are overdue"},

		swarm.NewsUpdateFailed: {"cannot get image updates", "cannot get image updates"},
		swarm.NewsKVLimit:      {"is near or over a key-value limit", "are near or over a key-value limit"},

		swarm.NewsBackupFailed:  {"backup failed", "backups failed"},
		swarm.NewsBackupOverdue: {"backup or drill is overdue", "backups or drills are overdue"},
		swarm.NewsBackupAtRisk:  {"backup is at risk", "backups are at risk"},
		swarm.NewsDrillFailed:   {"restore drill failed", "restore drills failed"},
		swarm.NewsRestoring:     {"restore is in progress", "restores are in progress"},
		swarm.NewsRestoreFailed: {"restore failed", "restores failed"},
		swarm.NewsStandbyStale:  {"standby copy is stale", "standby copies are stale"},
		swarm.NewsImageAtRisk:   {"too few copies", "too few copies"},
		swarm.NewsFailover:      {"failed over", "failed over"},

		swarm.NewsCritical: {"critical problem", "critical problems"},
		swarm.NewsWarning:  {"warning", "warnings"},
		swarm.NewsInfo:     {"notice", "notices"},
	}[event]
	if plural {
		return forms[1]
	}
	return forms[0]
}

// summary counts the notifications in an outbox by event, for example "3 were rolled back, 1 is
// healthy".
func summary(box swarm.Outbox) string {
	var parts []string
	for _, event := range swarm.NewsEvents() {
		count := 0
		for _, n := range box.News {
			if n.Event == event {
				count++
			}
		}
		if count > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", count, phrase(event, count > 1)))
		}
	}
	if box.More > 0 {
		parts = append(parts, fmt.Sprintf("%d more", box.More))
	}
	return strings.Join(parts, ", ")
}
