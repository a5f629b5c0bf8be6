package usagequery

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/internal/usage/chart"
	"github.com/gitswarm/gitswarm/swarm"
)

// Stack identifies a stack in the nodes' archives, across renames.
type Stack struct {
	Selector swarm.LogSelector
	Names    []usage.StackName
	History  []control.HistoryEntry // oldest first

	formerNames map[swarm.StackName]uint64
	renames     []swarm.ServiceRename
	content     *swarm.Stack
}

// StackOf describes an existing stack, without its Names and History. content is what it runs now, or nil.
func StackOf(record swarm.StackRecord, content *swarm.Stack) Stack {
	owner := record.LogOwner()
	selector := swarm.LogSelector{Key: owner.Key, Stack: record.Name, Sources: []swarm.SourceID{owner.Source}}
	return Stack{Selector: selector, formerNames: record.FormerNames, renames: record.ServiceRenames, content: content}
}

// nameOf returns the name that a service has now. As with logs, a name that is used again keeps its history.
func (s Stack) nameOf(key usage.Key) string {
	name := key.Service.Name()
	for range s.renames { // renames may form a cycle
		i := slices.IndexFunc(s.renames, func(r swarm.ServiceRename) bool { return r.From == name })
		if _, used := s.content.Service(name); used || i < 0 {
			break
		}
		name = s.renames[i].To
	}
	return name
}

func (c Cluster) readStack(ctx context.Context, stack Stack, windows []usage.Window) (map[string]*service, []chart.UnavailableNode) {
	reports, unavailable := c.read(ctx, usage.Range{Windows: windows, Stack: &stack.Selector, Names: stack.Names, Top: usage.MaxTop})
	return group(reports, stack.nameOf), unavailable
}

// Chart returns a stack's usage in the windows of Steps.
func (c Cluster) Chart(ctx context.Context, stack Stack, windows []usage.Window) chart.StackUsage {
	var changes []chart.UsageMarker
	var wg sync.WaitGroup
	wg.Go(func() { changes = c.changeMarkers(ctx, stack, whole(windows)) })
	services, unavailable := c.readStack(ctx, stack, windows)
	wg.Wait()
	out := chart.StackUsage{Missing: len(unavailable)}
	out.Services, out.Range = present(services, windows, unavailable)
	addMarkers(out.Range, changes)
	return out
}

// Peak is the most memory that one container of a service has used.
type Peak struct {
	Bytes int64
	At    time.Time
}

// MemoryPeaks returns the peaks of a stack's services during the week before now, by their current names.
// A service that the available nodes have not seen is absent.
func (c Cluster) MemoryPeaks(ctx context.Context, stack Stack, now time.Time) map[string]Peak {
	week := usage.Window{Since: now.Add(-7 * 24 * time.Hour).Truncate(time.Hour), Until: now.Add(time.Hour).Truncate(time.Hour)}
	reports, _ := c.read(ctx, usage.Range{Windows: []usage.Window{week}, Stack: &stack.Selector})
	peaks := map[string]Peak{}
	for name, s := range group(reports, stack.nameOf) {
		if total := acrossNodes(s.total); total.Totals[usage.ReplicaPeak] > 0 {
			peaks[name] = Peak{total.Totals[usage.ReplicaPeak] << 10, total.Time(usage.PeakAt)}
		}
	}
	return peaks
}

// change is an entry of a stack's history that affected its containers.
type change struct {
	chart.UsageMarker
	ended time.Time // zero while it is open
}

func changeOf(e control.HistoryEntry) change {
	c := change{UsageMarker: chart.UsageMarker{
		At: e.Began, Kind: chart.Change, Change: e.Change, ChangeKind: e.Kind, Revision: e.Revision,
		Author: cmp.Or(e.By, e.Operator, e.Author), Summary: cmp.Or(e.Summary, e.Subject), Outcome: e.Outcome,
	}}
	if e.Approved != nil && e.Approved.After(c.At) {
		c.At = *e.Approved
	}
	if e.Over != nil {
		c.ended = clamp(*e.Over, c.At, e.Over.Add(usage.Retention))
	}
	return c
}

// tookEffect reports whether a change has reached containers, unlike one that was refused or still waits.
func tookEffect(e control.HistoryEntry) bool {
	withoutRollout := slices.Contains([]changelog.Kind{changelog.Scale, changelog.Restart, changelog.Restore}, changelog.Kind(e.Kind))
	return e.ID != 0 || withoutRollout && e.Outcome == string(changelog.Succeeded)
}

func (s Stack) changes() (changes []change) {
	for _, entry := range s.History {
		if tookEffect(entry) {
			changes = append(changes, changeOf(entry))
		}
	}
	slices.SortStableFunc(changes, func(a, b change) int { return a.At.Compare(b.At) })
	return changes
}
