package certificates

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/swarm"
)

// This file holds the planning logic. It is pure: all state and the current time are arguments.

const (
	maxConcurrentOrders  = 10
	maxGroupsPerDomain   = 10  // new certificates that one pass splits a registered domain's names across
	maxNamesPerCert      = 100 // Let's Encrypt's limit
	maxReconcileInterval = time.Hour
	unusedRetention      = 24 * time.Hour // for unused certificates issued by the cluster CA
)

// snapshot is the input to planning.
type snapshot struct {
	now          time.Time
	hosts        []string // served over HTTPS; sorted, without duplicates
	certs        []swarm.HostCertificate
	authority    authority
	spent        time.Time           // see store.Issuer.Spent
	blockedUntil time.Time           // see store.Issuer.Wait
	canUseDNS    bool                // a DNS provider is configured
	noHTTPReason string              // why no node can serve HTTP-01 challenges; empty if one can
	inFlight     map[string][]string // names being ordered, by certificate ID
}

// plan lists the actions of one reconciliation pass.
type plan struct {
	sign      []string // names to issue certificates for from the cluster CA
	order     []request
	newOrders int                     // number of entries in order that are new rather than resumed
	update    []swarm.HostCertificate // records to store because their usage, order or expiry changed
	drop      []swarm.HostCertificate
	nextRun   time.Time
}

// request is a planned order for a set of host names. Its certificate has Version 0 if it is not
// stored yet.
type request struct {
	certificate swarm.HostCertificate
	names       []string
}

// decide plans which certificates to issue, order, update and drop.
func decide(s snapshot) plan {
	p := newPlanner(s)
	p.trackUsage()
	p.expireCustom()
	p.signMissing()
	p.resume()
	if s.authority.directory == "" {
		return p.plan
	}
	p.forgetFormerFailures()
	if s.blockedUntil.After(s.now) {
		p.wakeAt(s.blockedUntil)
		return p.plan
	}
	wanted := append(p.renewals(), p.firstOrders()...)
	p.admitOrders(wanted)
	return p.plan
}

type planner struct {
	snapshot
	plan
	index      swarm.CertificateIndex           // excludes custom certificates that are due for replacement
	served     swarm.CertificateIndex           // all certificates
	singleName map[string]swarm.HostCertificate // single-name certificates, by name
	reserved   map[string]bool                  // names in an order that is running, awaiting retry or about to start
}

func newPlanner(s snapshot) *planner {
	p := &planner{
		snapshot: s, plan: plan{nextRun: s.now.Add(maxReconcileInterval)},
		served: swarm.IndexCertificates(s.certs), singleName: make(map[string]swarm.HostCertificate), reserved: make(map[string]bool),
	}
	p.index = p.served
	if slices.ContainsFunc(s.certs, s.isDue) {
		p.index = swarm.IndexCertificates(s.without(s.isDue).certs)
	}
	for _, c := range s.certs {
		if c.ID == c.Names[0] {
			p.singleName[c.ID] = c
		}
	}
	for _, names := range s.inFlight {
		p.reserve(names)
	}
	return p
}

// wakeAt schedules the next planning pass for the given time. It does nothing if that time has
// passed or an earlier pass is already scheduled.
func (p *planner) wakeAt(at time.Time) {
	if at.After(p.now) && at.Before(p.nextRun) {
		p.nextRun = at
	}
}

func (p *planner) reserve(names []string) {
	for _, name := range names {
		p.reserved[name] = true
	}
}

func (p *planner) isHost(name string) bool {
	_, found := slices.BinarySearch(p.hosts, name)
	return found
}

// servedHosts returns the hosts that nodes need certificates for. It adds swarm.Unnamed for clients
// that send no SNI, unless the catch-all certificate already serves those clients.
func (p *planner) servedHosts() []string {
	if !p.servesUnnamed() {
		return p.hosts
	}
	return append(slices.Clone(p.hosts), swarm.Unnamed)
}

func (p *planner) servesUnnamed() bool { return len(p.hosts) > 0 && !p.isHost(swarm.AnyHost) }

// usedNames returns the names in c that are used by a route.
func (p *planner) usedNames(c swarm.HostCertificate) []string {
	index := p.index
	if c.Issuer == swarm.IssuerOwn {
		index = p.served
	}
	return slices.DeleteFunc(slices.Clone(c.Names), func(name string) bool {
		if p.isHost(name) || name == swarm.Unnamed && p.servesUnnamed() {
			return false
		}
		parent, wildcard := strings.CutPrefix(name, "*.")
		return !wildcard || !slices.ContainsFunc(p.hosts, func(host string) bool {
			if _, hostParent, _ := strings.Cut(host, "."); hostParent != parent {
				return false
			}
			best, _ := index.For(host, p.now)
			return best.ID == c.ID
		})
	})
}

// trackUsage marks certificates as used or unused and drops those that are no longer needed. An
// ACME certificate is kept until it expires, so that a redeployed stack can reuse it.
func (p *planner) trackUsage() {
	for _, c := range p.certs {
		custom := c.Issuer == swarm.IssuerOwn
		used := len(p.usedNames(c)) > 0 || custom && p.isHost(swarm.AnyHost)
		switch {
		case p.isInFlight(c), p.shouldExpire(c):
		case used != c.Unused.IsZero():
			if used {
				c.Unused = time.Time{}
			} else {
				c.Unused = p.now
			}
			p.update = append(p.update, c)
		case used && c.Issuer == swarm.IssuerCluster && c.Order == nil && p.replaced(c):
			p.drop = append(p.drop, c)
		case !used && !custom && (c.Content == "" || !c.Expires.After(p.now) || c.Issuer == swarm.IssuerCluster && p.now.Sub(c.Unused) > unusedRetention):
			p.drop = append(p.drop, c)
		}
	}
}

// replaced reports whether other certificates cover all of c's names. If c has a recorded problem,
// it does not count as replaced while any of those certificates is due for renewal.
func (p *planner) replaced(c swarm.HostCertificate) bool {
	return !slices.ContainsFunc(c.Names, func(name string) bool {
		best, _ := p.index.For(name, p.now)
		return !best.Signed(p.now) || c.Problem != nil && !best.Renew.After(p.now)
	})
}

func (p *planner) isInFlight(c swarm.HostCertificate) bool {
	_, busy := p.inFlight[c.ID]
	return busy
}

// signMissing plans fallback certificates from the cluster CA for hosts that have no valid ACME or
// custom certificate.
func (p *planner) signMissing() {
	for _, host := range p.servedHosts() {
		best, _ := p.index.For(host, p.now)
		if best.Signed(p.now) {
			p.wakeAt(best.Expires)
			continue
		}
		best = p.singleName[host]
		if best.Issuer == swarm.IssuerCluster && best.Renew.After(p.now) {
			p.wakeAt(best.Renew)
		} else if !p.isInFlight(best) {
			p.sign = append(p.sign, host)
		}
	}
}

// resume continues stored orders, such as those of a previous leader. It discards them if ACME has
// been disabled.
func (p *planner) resume() {
	for _, c := range p.certs {
		if c.Order == nil {
			continue
		}
		if p.authority.directory == "" {
			c.Order = nil
			p.update = append(p.update, c)
			continue
		}
		p.reserve(c.Order.Names)
		retry := c.Problem != nil && c.Problem.Retry.After(p.now) // the CA did not respond
		if retry {
			p.wakeAt(c.Problem.Retry)
		} else if !p.isInFlight(c) {
			p.order = append(p.order, request{c, c.Order.Names})
		}
	}
}

// renewals returns the orders that are due for stored certificates. These are renewals, and retries
// of failed first orders with unchanged names.
func (p *planner) renewals() (due []request) {
	for _, c := range p.certs {
		if p.isInFlight(c) || c.Order != nil || c.Issuer == swarm.IssuerOwn || c.Issuer == swarm.IssuerCluster && c.Content != "" {
			continue
		}
		names, expired := p.usedNames(c), !c.Expires.After(p.now)
		if len(c.Names) > 1 && p.expiresSoon(c) { // stop waiting for rejected names to be fixed
			if kept := slices.DeleteFunc(slices.Clone(names), p.isRejected); len(kept) > 0 || expired {
				names = kept
			}
		}
		if expired { // reserve the names, so that firstOrders does not order them again before the retry
			p.reserve(names)
		}
		at := c.Renew
		if p.authority.supersedes(c) {
			at = p.now
		}
		if c.Problem != nil && c.Problem.Retry.After(at) {
			at = c.Problem.Retry
		}
		if p.wakeAt(at); len(names) > 0 && !at.After(p.now) && !slices.ContainsFunc(names, p.lacksHTTP) {
			due = append(due, request{c, names})
			p.reserve(names)
		}
	}
	slices.SortStableFunc(due, func(a, b request) int { return a.certificate.Expires.Compare(b.certificate.Expires) })
	return due
}

func (p *planner) expiresSoon(c swarm.HostCertificate) bool { return expiresSoon(c, p.now) }

// expiresSoon reports whether c is past the midpoint between its renewal time and its expiry.
func expiresSoon(c swarm.HostCertificate, now time.Time) bool {
	return c.Expires.Sub(now) < c.Expires.Sub(c.Renew)/2
}

// isRejected reports whether a problem is recorded for name's single-name certificate.
func (p *planner) isRejected(name string) bool {
	return p.singleName[name].Problem != nil
}

// isCovered reports whether a host has a valid ACME or custom certificate that is expected to stay
// valid. A wildcard certificate does not count if its renewal is failing and it expires soon.
func (p *planner) isCovered(host string) bool {
	best, _ := p.index.For(host, p.now)
	return best.Signed(p.now) && (best.Problem == nil || slices.Contains(best.Names, host) || !p.expiresSoon(best))
}

// firstOrders returns requests for hosts that are not covered yet. Names in one registered domain
// share certificates to stay within its rate limit. A name that was rejected, or is likely to be,
// is ordered alone so that it cannot fail a shared order.
func (p *planner) firstOrders() (due []request) {
	domains := make(map[string][]string)
	for _, host := range p.hosts {
		if p.isCovered(host) || p.reserved[host] || p.blockReason(host) != "" || p.awaitsWildcard(host) {
			continue
		}
		if problem := p.singleName[host].Problem; problem != nil && problem.Retry.After(p.now) {
			p.wakeAt(problem.Retry)
			continue
		}
		domain := registeredDomain(host)
		domains[domain] = append(domains[domain], host)
	}
	if len(domains) == 0 {
		return nil
	}
	known := make(map[string][]swarm.HostCertificate)
	for _, c := range p.certs {
		domain := registeredDomain(c.Names[0])
		known[domain] = append(known[domain], c)
	}
	for domain, names := range domains {
		tokens, next := p.domainTokens(domain, known[domain])
		if tokens <= 0 {
			p.wakeAt(next)
			continue
		}
		risky := func(name string) bool { return p.isRejected(name) || !isPublic(name) }
		others := slices.DeleteFunc(slices.Clone(names), risky)
		single := slices.DeleteFunc(names, func(name string) bool { return !risky(name) })
		groups := append(split(others, min(tokens, maxGroupsPerDomain)), split(single, len(single))...)
		for _, group := range groups[:min(tokens, len(groups))] {
			c, found := p.singleName[group[0]]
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

// awaitsWildcard reports whether a wildcard certificate that covers host is expected.
func (p *planner) awaitsWildcard(host string) bool {
	_, parent, _ := strings.Cut(host, ".")
	wildcard := "*." + parent
	return host != wildcard && p.isHost(wildcard) && p.blockReason(wildcard) == "" && p.singleName[wildcard].Problem == nil
}

// domainTokens returns how many new certificates the rate limit allows for domain now, and when it
// allows the next one.
func (p *planner) domainTokens(domain string, known []swarm.HostCertificate) (tokens int, next time.Time) {
	var since []time.Time
	pending := 0
	for _, c := range known {
		if c.Problem != nil && c.Problem.Domain == domain && c.Problem.Retry.After(next) {
			next = c.Problem.Retry
		}
		if c.Issuer == p.authority.directory {
			since = append(since, c.Since)
		} else if c.Order != nil {
			pending++
		}
	}
	if next.After(p.now) {
		return 0, next
	}
	slices.SortFunc(since, time.Time.Compare)
	var full time.Time
	for _, at := range since {
		full = p.authority.perDomain.fullAfter(full, at, 1)
	}
	tokens, next = p.authority.perDomain.available(full, p.now)
	return tokens - pending, next
}

// admitOrders adds as many of wanted to the plan as the rate and concurrency limits allow.
func (p *planner) admitOrders(wanted []request) {
	tokens, next := p.authority.orders.available(p.spent, p.now)
	capacity := max(min(tokens, maxConcurrentOrders-len(p.inFlight)-len(p.order)), 0)
	if len(wanted) > capacity {
		p.wakeAt(next)
		wanted = wanted[:capacity]
	}
	p.order, p.newOrders = append(p.order, wanted...), len(wanted)
}

// split divides names into at most n groups, or more if a group would exceed maxNamesPerCert.
func split(names []string, n int) [][]string {
	if len(names) == 0 {
		return nil
	}
	size := min((len(names)+n-1)/n, maxNamesPerCert)
	return slices.Collect(slices.Chunk(names, size))
}

// groupID returns a deterministic ID for a multi-name certificate. It is never a valid host name.
func groupID(names []string) string {
	digest := string(codec.DigestBytes([]byte(strings.Join(names, "\n"))))
	return fmt.Sprintf("%s+%d-%s", names[0], len(names)-1, digest[len(digest)-8:])
}
