package peers

import (
	"context"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/store"
)

const (
	seekEvery   = 500 * time.Millisecond
	seekAfter   = time.Second // without a leader; an election takes about as long
	seekTimeout = time.Second // for one manager's answer
)

// Seek looks for the other managers while this one hears of no leader, until ctx
// ends: it tells all that it can reach where it is, and asks them where the others
// are. So managers whose addresses have changed find each other, also a majority
// of them, by any one that is where it was. More returns further addresses where
// managers may be.
func (p *Peers) Seek(ctx context.Context, state *store.Store, more func(context.Context) []string) {
	var nearby sync.WaitGroup
	defer nearby.Wait()
	nearby.Go(func() { p.findNearby(ctx, state) })
	for interval := seekEvery; sleep.For(ctx, sleep.Aligned(interval)) == nil; {
		if interval = seekAfter; leaderless(state) {
			interval = seekEvery
			p.ask(ctx, state, append(more(ctx), p.heard.Addresses()...))
		}
	}
}

// ask exchanges locations with whoever answers.
func (p *Peers) ask(ctx context.Context, state *store.Store, more []string) {
	more = resolved(ctx, net.DefaultResolver.LookupHost, more)
	ctx, cancel := context.WithTimeout(ctx, seekTimeout)
	defer cancel()
	told := locationsOf(state, time.Now())
	var asked sync.WaitGroup
	for _, address := range candidates(state, more) {
		asked.Go(func() {
			client, err := p.client(address)
			if err != nil {
				return
			}
			if answer, err := client.Locate(ctx, told); err == nil { // an older build does not know the call
				noteLocations(state, answer, time.Now())
			}
		})
	}
	asked.Wait()
}

// resolved puts all addresses that a name points to in its place: the first of them may
// be this manager's own.
func resolved(ctx context.Context, lookup func(context.Context, string) ([]string, error), addresses []string) []string {
	ctx, cancel := context.WithTimeout(ctx, seekTimeout)
	defer cancel()
	var all []string
	for _, address := range addresses {
		host, port, err := net.SplitHostPort(address)
		if err != nil || net.ParseIP(host) != nil {
			all = append(all, address)
			continue
		}
		found, _ := lookup(ctx, host) // nobody can tell now: it is asked again
		for _, ip := range found {
			all = append(all, net.JoinHostPort(ip, port))
		}
	}
	return all
}

// candidates are the addresses where other managers may be, each once.
func candidates(state *store.Store, more []string) []string {
	all := slices.Clone(more)
	for _, member := range state.Members() {
		all = append(all, member.Address)
	}
	for _, located := range state.Locations() {
		all = append(all, located.Address)
	}
	slices.Sort(all)
	own := state.Here().Address
	return slices.DeleteFunc(slices.Compact(all), func(address string) bool { return address == "" || address == own })
}

func locationsOf(state *store.Store, now time.Time) (told wire.Locations) {
	for _, l := range state.Locations() {
		told.Managers = append(told.Managers, wire.Location{Incarnation: l.Incarnation, Address: l.Address, Age: max(now.Sub(l.Heard), 0)})
	}
	return told
}

func noteLocations(state *store.Store, told wire.Locations, now time.Time) {
	for _, l := range told.Managers {
		state.Locate(store.Located{Incarnation: l.Incarnation, Address: l.Address, Heard: now.Add(-max(l.Age, 0))})
	}
}

// Locate answers a manager that looks for the others.
func (a Answers) Locate(_ context.Context, told wire.Locations) (wire.Locations, error) {
	noteLocations(a.Store, told, time.Now())
	return locationsOf(a.Store, time.Now()), nil
}
