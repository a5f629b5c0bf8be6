package certificates

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/codec"
	"github.com/gitswarm/gitswarm/swarm"
)

// This file decides: values and the time in, values out.

const (
	atOnce       = 10             // orders
	groupsAtOnce = 10             // of a registered domain: its names share so many new certificates
	namesInOne   = 100            // at most, by Let's Encrypt's limits
	lookAgain    = time.Hour      // at the latest
	unusedKept   = 24 * time.Hour // of certificates that the cluster signed itself
)

// situation is what a plan is made for.
type situation struct {
	now       time.Time
	hosts     []string // that routes answer by https://, sorted, each once
	known     []swarm.HostCertificate
	authority authority
	spent     time.Time           // see store.Issuer
	wait      time.Time           // likewise
	records   bool                // DNS records can be made
	unheard   string              // why no machine answers who looks for a name by http://; empty if one does
	busy      map[string][]string // names that are being ordered, by the certificate's id
}

// plan is what is to be done now.
type plan struct {
	sign   []string // names for which the cluster signs itself
	order  []request
	begun  int                     // how many of them are new at the authority
	note   []swarm.HostCertificate // to be written as they are: their use changed, or ends
	drop   []swarm.HostCertificate
	lookAt time.Time
}

// request is an order for names. Its certificate is in the log unless its Version is 0.
type request struct {
	certificate swarm.HostCertificate
	names       []string
}

// decide returns what is to be done for the hosts' certificates.
func decide(s situation) plan {
	p := newPlanner(s)
	p.noteUse()
	p.endOwn()
	p.signMissing()
	p.resume()
	if s.authority.directory == "" {
		return p.plan
	}
	if s.wait.After(s.now) {
		p.laterAt(s.wait)
		return p.plan
	}
	wanted := append(p.renewals(), p.firsts()...)
	p.begin(wanted)
	return p.plan
}

type planner struct {
	situation
	plan
	index  swarm.CertificateIndex           // without own ones that are due: their names need others
	served swarm.CertificateIndex           // with these
	alone  map[string]swarm.HostCertificate // those for one name, by it
	held   map[string]bool                  // names that belong to an order, or to one that waits or begins
}

func newPlanner(s situation) *planner {
	p := &planner{
		situation: s, plan: plan{lookAt: s.now.Add(lookAgain)},
		index: swarm.IndexCertificates(s.without(s.isDue).known), served: swarm.IndexCertificates(s.known),
		alone: make(map[string]swarm.HostCertificate), held: make(map[string]bool),
	}
	for _, c := range s.known {
		if c.ID == c.Names[0] {
			p.alone[c.ID] = c
		}
	}
	for _, names := range s.busy {
		p.hold(names)
	}
	return p
}

// laterAt has the next look be at a time, if none is before.
func (p *planner) laterAt(at time.Time) {
	if at.After(p.now) && at.Before(p.lookAt) {
		p.lookAt = at
	}
}

func (p *planner) hold(names []string) {
	for _, name := range names {
		p.held[name] = true
	}
}

func (p *planner) isHost(name string) bool {
	_, found := slices.BinarySearch(p.hosts, name)
	return found
}

// answered are the hosts that machines need certificates for, and swarm.Unnamed if no other
// is for clients that name none.
func (p *planner) answered() []string {
	if len(p.hosts) == 0 || p.isHost(swarm.AnyHost) {
		return p.hosts
	}
	return append(slices.Clone(p.hosts), swarm.Unnamed)
}

// usedNames are those names of a certificate that some route has.
func (p *planner) usedNames(c swarm.HostCertificate) []string {
	index := p.index
	if c.Issuer == swarm.IssuerOwn {
		index = p.served
	}
	return slices.DeleteFunc(slices.Clone(c.Names), func(name string) bool {
		parent, wildcard := strings.CutPrefix(name, "*.")
		if p.isHost(name) || !wildcard {
			return !slices.Contains(p.answered(), name)
		}
		return !slices.ContainsFunc(p.hosts, func(host string) bool {
			_, above, _ := strings.Cut(host, ".")
			best, _ := index.For(host, p.now)
			return above == parent && best.ID == c.ID
		})
	})
}

// noteUse drops what no route needs any more. A certificate of an authority is kept as
// long as it holds: a stack that comes back needs no new one.
func (p *planner) noteUse() {
	for _, c := range p.known {
		own := c.Issuer == swarm.IssuerOwn
		used := len(p.usedNames(c)) > 0 || own && p.isHost(swarm.AnyHost)
		switch {
		case p.isBusy(c), p.isEnding(c):
		case used != c.Unused.IsZero():
			if used {
				c.Unused = time.Time{}
			} else {
				c.Unused = p.now
			}
			p.note = append(p.note, c)
		case used && c.Issuer == swarm.IssuerCluster && c.Order == nil && p.replaced(c):
			p.drop = append(p.drop, c)
		case !used && !own && (c.Content == "" || !c.Expires.After(p.now) || c.Issuer == swarm.IssuerCluster && p.now.Sub(c.Unused) > unusedKept):
			p.drop = append(p.drop, c)
		}
	}
}

// replaced reports whether all names of a certificate are answered with others. One that
// an authority refused to renew is remembered until the others are renewed.
func (p *planner) replaced(c swarm.HostCertificate) bool {
	return !slices.ContainsFunc(c.Names, func(name string) bool {
		best, _ := p.index.For(name, p.now)
		return !best.Signed(p.now) || c.Problem != nil && !best.Renew.After(p.now)
	})
}

func (p *planner) isBusy(c swarm.HostCertificate) bool {
	_, busy := p.busy[c.ID]
	return busy
}

// signMissing has the cluster sign for names that nobody else has signed for.
func (p *planner) signMissing() {
	for _, host := range p.answered() {
		best, _ := p.index.For(host, p.now)
		if best.Signed(p.now) {
			p.laterAt(best.Expires)
			continue
		}
		best = p.alone[host]
		if best.Issuer == swarm.IssuerCluster && best.Renew.After(p.now) {
			p.laterAt(best.Renew)
		} else if !p.isBusy(best) {
			p.sign = append(p.sign, host)
		}
	}
}

// resume goes on with orders that another leader began, unless no authority is asked any
// more.
func (p *planner) resume() {
	for _, c := range p.known {
		if c.Order == nil {
			continue
		}
		if p.authority.directory == "" {
			c.Order = nil
			p.note = append(p.note, c)
			continue
		}
		p.hold(c.Order.Names)
		retry := c.Problem != nil && c.Problem.Retry.After(p.now) // the authority did not answer
		if retry {
			p.laterAt(c.Problem.Retry)
		} else if !p.isBusy(c) {
			p.order = append(p.order, request{c, c.Order.Names})
		}
	}
}

// renewals are certificates that are due, and first orders that are tried again as they
// were.
func (p *planner) renewals() (due []request) {
	for _, c := range p.known {
		if p.isBusy(c) || c.Order != nil || c.Issuer == swarm.IssuerOwn || c.Issuer == swarm.IssuerCluster && c.Content != "" {
			continue
		}
		names, over := p.usedNames(c), !c.Expires.After(p.now)
		if len(c.Names) > 1 && p.endsSoon(c) { // names that are refused have had their time
			if kept := slices.DeleteFunc(slices.Clone(names), p.isRefused); len(kept) > 0 || over {
				names = kept
			}
		}
		if over { // nobody has signed for them: else they were ordered anew while this one waits for its retry
			p.hold(names)
		}
		at := c.Renew
		if c.Problem != nil && c.Problem.Retry.After(at) {
			at = c.Problem.Retry
		}
		if p.laterAt(at); len(names) > 0 && !at.After(p.now) && !slices.ContainsFunc(names, p.isUnheard) {
			due = append(due, request{c, names})
			p.hold(names)
		}
	}
	slices.SortStableFunc(due, func(a, b request) int { return a.certificate.Expires.Compare(b.certificate.Expires) })
	return due
}

func (p *planner) endsSoon(c swarm.HostCertificate) bool { return endsSoon(c, p.now) }

// endsSoon reports whether half of the time to renew a certificate is over.
func endsSoon(c swarm.HostCertificate, now time.Time) bool {
	return c.Expires.Sub(now) < c.Expires.Sub(c.Renew)/2
}

// isRefused reports whether an authority has refused a name by itself.
func (p *planner) isRefused(name string) bool {
	return p.alone[name].Problem != nil
}

// isCovered reports whether an authority has signed for a host, and will again. A wildcard
// that it refuses to renew covers no host any more when that one ends soon.
func (p *planner) isCovered(host string) bool {
	best, _ := p.index.For(host, p.now)
	return best.Signed(p.now) && (best.Problem == nil || slices.Contains(best.Names, host) || !p.endsSoon(best))
}

// firsts are orders for names that no authority has signed for. Many names of one
// registered domain share certificates, so that its limit suffices for all. A name that was
// refused, or is likely to be, is ordered alone: it would spoil the others' order.
func (p *planner) firsts() (due []request) {
	domains, known := make(map[string][]string), make(map[string][]swarm.HostCertificate)
	for _, c := range p.known {
		domain := domainOf(c.Names[0])
		known[domain] = append(known[domain], c)
	}
	for _, host := range p.hosts {
		if p.isCovered(host) || p.held[host] || p.obstacle(host) != "" || p.awaitsWildcard(host) {
			continue
		}
		if problem := p.alone[host].Problem; problem != nil && problem.Retry.After(p.now) {
			p.laterAt(problem.Retry)
			continue
		}
		domains[domainOf(host)] = append(domains[domainOf(host)], host)
	}
	for domain, names := range domains {
		tokens, next := p.left(domain, known[domain])
		if tokens <= 0 {
			p.laterAt(next)
			continue
		}
		spoils := func(name string) bool { return p.isRefused(name) || !isPublic(name) }
		others := slices.DeleteFunc(slices.Clone(names), spoils)
		single := slices.DeleteFunc(names, func(name string) bool { return !spoils(name) })
		groups := append(split(others, min(tokens, groupsAtOnce)), split(single, len(single))...)
		for _, group := range groups[:min(tokens, len(groups))] {
			c, found := p.alone[group[0]]
			if !found {
				c = swarm.HostCertificate{ID: group[0], Names: group}
			}
			if len(group) > 1 {
				c = swarm.HostCertificate{ID: groupID(group), Names: group}
			}
			due = append(due, request{c, group})
		}
	}
	slices.SortFunc(due, func(a, b request) int { return cmp.Compare(a.certificate.ID, b.certificate.ID) })
	return due
}

// awaitsWildcard reports whether a certificate is coming that holds for a host by a
// wildcard.
func (p *planner) awaitsWildcard(host string) bool {
	_, parent, _ := strings.Cut(host, ".")
	wildcard := "*." + parent
	return host != wildcard && p.isHost(wildcard) && p.obstacle(wildcard) == "" && p.alone[wildcard].Problem == nil
}

// left returns how many new certificates an authority signs for a domain now, and when the
// next one.
func (p *planner) left(domain string, known []swarm.HostCertificate) (tokens int, next time.Time) {
	var since []time.Time
	under := 0
	for _, c := range known {
		if c.Problem != nil && c.Problem.Domain == domain && c.Problem.Retry.After(next) {
			next = c.Problem.Retry
		}
		if c.Issuer == p.authority.directory {
			since = append(since, c.Since)
		} else if c.Order != nil {
			under++
		}
	}
	if next.After(p.now) {
		return 0, next
	}
	slices.SortFunc(since, time.Time.Compare)
	var full time.Time
	for _, at := range since {
		full = p.authority.perDomain.after(full, at, 1)
	}
	tokens, next = p.authority.perDomain.left(full, p.now)
	return tokens - under, next
}

// begin takes as many orders as may begin now.
func (p *planner) begin(wanted []request) {
	tokens, next := p.authority.orders.left(p.spent, p.now)
	room := max(min(tokens, atOnce-len(p.busy)-len(p.order)), 0)
	if len(wanted) > room {
		p.laterAt(next)
		wanted = wanted[:room]
	}
	p.order, p.begun = append(p.order, wanted...), len(wanted)
}

// split makes at most n groups of names, more if one would be too large.
func split(names []string, n int) (groups [][]string) {
	if len(names) == 0 {
		return nil
	}
	size := min((len(names)+n-1)/n, namesInOne)
	for group := range slices.Chunk(names, size) {
		groups = append(groups, group)
	}
	return groups
}

// groupID is equal for equal names, and no host name.
func groupID(names []string) string {
	digest := string(codec.DigestBytes([]byte(strings.Join(names, "\n"))))
	return fmt.Sprintf("%s+%d-%s", names[0], len(names)-1, digest[len(digest)-8:])
}
