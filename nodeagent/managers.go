package nodeagent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/backoff"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/internal/wire"
)

const (
	backoffFirst  = 50 * time.Millisecond
	backoffLast   = 2 * time.Second
	patienceFirst = 800 * time.Millisecond // for one manager's welcome; doubled each time that all were asked
	patienceLast  = 8 * time.Second
	dialPatience  = 2 * time.Second // of it, for the connection
	shortSession  = time.Second     // one that ends sooner is no reason to hurry back
	renewFirst    = time.Second
	renewLast     = time.Minute
	renewInvalid  = 4 * time.Second // the last, while no manager lets the node in for its certificate
	renewLook     = time.Hour       // clocks are set and machines sleep: how often the date is looked at
)

// errNoManager means that there is nobody to ask.
var errNoManager = errors.New("no manager address is known: rejoin the node")

// savedManagers is what the agent knows of its cluster's managers.
type savedManagers struct {
	Cluster  string   `cbor:"1,keyasint,omitempty"` // id
	Managers []string `cbor:"2,keyasint,omitempty"` // host:port
	From     string   `cbor:"3,keyasint,omitempty"` // this machine's own address toward the manager that it met last
}

// managers keeps it, over restarts.
type managers struct {
	path   string
	mu     sync.Mutex
	now    savedManagers
	from   string          // as in savedManagers, of the newest connection
	parted time.Time       // since when there is no session; zero while there is one
	heard  wire.Discovered // nearby, while none answered
	met    atomic.Bool     // there has been a session since the agent started
}

// Managers returns the addresses of managers that the agent knows, host:port. Those
// that it had to listen for come last.
func (a *Agent) Managers() []string {
	near := a.discoveredManagers()
	a.managers.mu.Lock()
	defer a.managers.mu.Unlock()
	return slices.Concat(a.managers.now.Managers, near)
}

// open reads what is kept; begin counts where nothing is.
func (m *managers) open(begin []string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.parted = time.Now()
	data, err := os.ReadFile(m.path)
	if err == nil {
		err = codec.Decode(data, &m.now)
	}
	if err != nil || len(m.now.Managers) == 0 {
		m.now.Managers = begin
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read saved manager addresses: %w", err)
	}
	return nil
}

// meet judges a manager's welcome. A manager of another cluster has nothing to
// say here, whatever its assignment is.
func (m *managers) meet(welcome wire.Welcome) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.now.Cluster != "" && welcome.Cluster != "" && m.now.Cluster != welcome.Cluster {
		return fmt.Errorf("the manager belongs to cluster %s, but this node belongs to %s: run `gitswarm leave` to leave the node's current cluster", welcome.Cluster, m.now.Cluster)
	}
	next := m.now
	if welcome.Cluster != "" {
		next.Cluster = welcome.Cluster
	}
	next.From = cmp.Or(m.from, next.From)
	if err := m.keep(next, welcome.Managers); err != nil {
		return err
	}
	m.parted = time.Time{}
	m.met.Store(true)
	m.heard.Reset()
	return nil
}

// learn notes the managers that there are.
func (m *managers) learn(addresses []string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.keep(m.now, addresses)
}

func (m *managers) keep(next savedManagers, addresses []string) error {
	if len(addresses) > 0 {
		next.Managers = addresses
	}
	if next.Cluster == m.now.Cluster && next.From == m.now.From && slices.Equal(next.Managers, m.now.Managers) {
		return nil
	}
	m.now = next
	data, err := codec.Encode(next)
	if err == nil {
		err = atomicfile.WriteFile(m.path, data)
	}
	if err != nil {
		return fmt.Errorf("save manager addresses: %w", err)
	}
	return nil
}

// candidates are the addresses to try: this machine's own manager, then the
// others as chance has it; the one that was just lost comes after them.
func (a *Agent) candidates(lost string) []string {
	a.managers.mu.Lock()
	others := slices.Clone(a.managers.now.Managers)
	a.managers.mu.Unlock()
	rand.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	for _, first := range a.config.Managers { // the node joined by one of these: a name leads there also after every address has changed
		if !slices.Contains(others, first) {
			others = append(others, first)
		}
	}
	if a.config.Own != nil {
		if own := a.config.Own(); own != "" {
			others = slices.Insert(others, 0, own)
		}
	}
	if at := slices.Index(others, lost); at >= 0 {
		others = append(slices.Delete(others, at, at+1), lost)
	}
	return others
}

// search is how the agent looks for a manager.
type search struct {
	lost     string            // the address of the last session
	said     map[string]string // what each address answered, as it was logged
	backoff  backoff.Backoff
	patience backoff.Backoff
}

// keepSession keeps a session with a manager, and opens another when it ends:
// with the next manager at once, and after a pause when all were asked in vain.
func (a *Agent) keepSession(ctx context.Context) error {
	s := search{
		said:     make(map[string]string),
		backoff:  backoff.Backoff{Base: backoffFirst, Limit: backoffLast},
		patience: backoff.Backoff{Base: patienceFirst, Limit: patienceLast},
	}
	for {
		welcomed, lasted := a.round(ctx, &s)
		if welcomed {
			s.patience.Reset()
		}
		if lasted > shortSession {
			s.backoff.Reset()
		}
		if err := sleep.For(ctx, backoff.Jitter(s.backoff.Current(), 0.5, 1, rand.Float64())); err != nil {
			return err
		}
		if !welcomed {
			s.patience.Next()
		}
		if lasted <= shortSession {
			s.backoff.Next()
		}
	}
}

// round asks one manager after the other until one lets the agent in, and stays
// with that one: first those that it knows, then those that it heard nearby. It returns how long that session lasted.
func (a *Agent) round(ctx context.Context, s *search) (welcomed bool, lasted time.Duration) {
	candidates := a.candidates(s.lost)
	if len(candidates) == 0 {
		a.complain(s, "", errNoManager)
	}
	if welcomed, lasted = a.try(ctx, s, candidates); welcomed || ctx.Err() != nil {
		return welcomed, lasted
	}
	near := slices.DeleteFunc(a.discoveredManagers(), func(address string) bool { return slices.Contains(candidates, address) })
	return a.try(ctx, s, near)
}

func (a *Agent) try(ctx context.Context, s *search, candidates []string) (welcomed bool, lasted time.Duration) {
	for _, address := range candidates {
		began := time.Now()
		welcomed, err := a.session(ctx, address, s.patience.Current())
		if ctx.Err() != nil {
			return false, 0
		}
		if welcomed {
			clear(s.said)
		}
		a.complain(s, address, err)
		a.recordCloneRejection(err)
		if wire.Removed(err) && a.config.Removed != nil {
			a.config.Removed(address)
		}
		if welcomed {
			s.lost = address
			return true, time.Since(began)
		}
	}
	return false, 0
}

// complain logs why there is no session with a manager, once while the reason
// is the same.
func (a *Agent) complain(s *search, address string, err error) {
	if text := fmt.Sprint(err); s.said[address] != text {
		s.said[address] = text
		a.log.Warn("session with the manager ended; the node keeps running its last assignment", "manager", address, "err", err)
	}
}

// keepPapers renews the node's certificate when it is time, and when a manager
// asks for it.
func (a *Agent) keepPapers(ctx context.Context) error {
	if a.config.Renew == nil {
		return nil
	}
	for {
		asked := false
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-a.renew:
			asked = true
		case <-a.renewalDue():
			if a.config.RenewAt().After(time.Now()) {
				continue
			}
		}
		if err := a.renewPapers(ctx, asked); err != nil {
			return err
		}
	}
}

// renewalDue fires when the date is to be looked at.
func (a *Agent) renewalDue() <-chan time.Time {
	if a.config.RenewAt == nil {
		return nil
	}
	return time.After(min(max(time.Until(a.config.RenewAt()), 0), renewLook))
}

// renewPapers renews the certificate, and tries again until it could.
func (a *Agent) renewPapers(ctx context.Context, asked bool) error {
	for wait := renewFirst; ; wait = min(2*wait, renewLast) {
		if err := a.awaitRenewal(ctx, asked); err != nil {
			return err
		}
		err := a.config.Renew(ctx)
		if err == nil {
			a.log.Info("certificate renewed")
			a.outbox.renewed(a.papers())
			return nil
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		a.log.Warn("failed to renew certificate; retrying", "err", err)
		if a.config.Valid != nil && !a.config.Valid() {
			wait = min(wait, renewInvalid)
		}
		if err := sleep.For(ctx, wait); err != nil {
			return err
		}
	}
}

// papers is what the node's certificate says now.
func (a *Agent) papers() *wire.Papers {
	if a.config.Papers == nil {
		return nil
	}
	role, issuer := a.config.Papers()
	return &wire.Papers{Role: role, Issuer: issuer}
}
