package certificates

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/gitswarm/gitswarm/swarm"
)

var noon = time.Date(2026, 12, 21, 12, 0, 0, 0, time.UTC)

// bucket models the token buckets described at https://letsencrypt.org/docs/rate-limits/.
type bucket struct {
	burst    float64
	interval time.Duration
	taken    float64
	at       time.Time
}

func (b *bucket) take(now time.Time) bool {
	b.taken = max(b.taken-float64(now.Sub(b.at))/float64(b.interval), 0)
	b.at = now
	b.taken++
	return b.taken <= b.burst
}

// simulation models a cluster that executes plans, and Let's Encrypt with its rate limits.
type simulation struct {
	snapshot
	fails      func(name string) bool           // whether name fails validation on staging
	caDown     bool                             // the CA does not respond
	index      uint64                           // last log index
	ordered    map[string]swarm.HostCertificate // the record that each in-flight order holds
	ends       map[string]time.Time             // completion time of each order, by certificate ID
	lifetime   time.Duration
	orders     bucket
	domains    map[string]*bucket
	sets       map[string]*bucket
	signed     int // new certificates issued, excluding renewals
	violations []string
}

func newSimulation(hosts ...string) *simulation {
	w := &simulation{
		ordered: make(map[string]swarm.HostCertificate), ends: make(map[string]time.Time), domains: make(map[string]*bucket), sets: make(map[string]*bucket), lifetime: 90 * 24 * time.Hour,
		orders: bucket{burst: 300, interval: 36 * time.Second}, fails: func(string) bool { return false },
	}
	w.now, w.authority, w.inFlight = noon, newAuthority(swarm.CertificateSettings{Email: "ana@example.org"}), make(map[string][]string)
	w.want(hosts...)
	return w
}

func (w *simulation) want(hosts ...string) { w.hosts = normalizeHosts(hosts) }

func (w *simulation) at(id string) int {
	return slices.IndexFunc(w.certs, func(c swarm.HostCertificate) bool { return c.ID == id })
}

// put stores c with the same version check as the real store.
func (w *simulation) put(c swarm.HostCertificate) swarm.HostCertificate {
	at := w.at(c.ID)
	if at < 0 {
		at = len(w.certs)
		w.certs = append(w.certs, swarm.HostCertificate{})
	}
	if old := w.certs[at].Version; c.Version != old {
		w.violations = append(w.violations, fmt.Sprintf("%s: %s written with version %d, want %d", w.now.Sub(noon), c.ID, c.Version, old))
		return c
	}
	w.index++
	c.Version = w.index
	w.certs[at] = c
	return c
}

// step executes one plan and advances the clock to the next event.
func (w *simulation) step() {
	p := decide(w.snapshot)
	for _, c := range p.update {
		w.put(c)
	}
	for _, c := range p.drop {
		w.certs = slices.Delete(w.certs, w.at(c.ID), w.at(c.ID)+1)
	}
	for _, name := range p.sign {
		c := swarm.HostCertificate{ID: name}
		if at := w.at(name); at >= 0 {
			c = w.certs[at]
		}
		c.Names, c.Issuer, c.Content = []string{name}, swarm.IssuerCluster, swarm.Digest("cluster/"+name)
		c.Since, c.Expires, c.Renew = w.now, w.now.Add(leafLifetime), w.now.Add(leafLifetime*2/3)
		w.put(c)
	}
	if len(p.update)+len(p.drop)+len(p.sign) > 0 {
		return
	}
	w.spent = w.authority.orders.fullAfter(w.spent, w.now, p.newOrders)
	for _, r := range p.order {
		w.begin(r)
	}
	next := p.nextRun
	for _, at := range w.ends {
		if at.Before(next) {
			next = at
		}
	}
	w.now = next
	for id, at := range w.ends {
		if !at.After(w.now) {
			w.end(id)
		}
	}
}

func (w *simulation) begin(r request) {
	id := r.certificate.ID
	if _, twice := w.inFlight[id]; twice {
		w.violations = append(w.violations, id+" has two concurrent orders")
	}
	w.inFlight[id], w.ends[id] = r.names, w.now.Add(20*time.Second)
	w.ordered[id] = r.certificate
	if w.caDown {
		return
	}
	w.ordered[id] = w.put(r.certificate) // corresponds to storeOrder
	if slices.ContainsFunc(r.names, w.fails) {
		return // failed on staging, so production is never contacted
	}
	if r.certificate.Issuer == w.authority.directory {
		return // renewals are exempt from rate limits
	}
	w.signed++
	count := func(all map[string]*bucket, key string, burst float64, interval time.Duration) {
		if all[key] == nil {
			all[key] = &bucket{burst: burst, interval: interval}
		}
		if !all[key].take(w.now) {
			w.violations = append(w.violations, fmt.Sprintf("%s: too many certificates for %s", w.now.Sub(noon), key))
		}
	}
	count(w.domains, registeredDomain(r.names[0]), 50, 202*time.Minute)
	count(w.sets, strings.Join(r.names, ","), 5, 34*time.Hour)
	if !w.orders.take(w.now) {
		w.violations = append(w.violations, fmt.Sprintf("%s: too many orders", w.now.Sub(noon)))
	}
}

func (w *simulation) end(id string) {
	names := w.inFlight[id]
	delete(w.inFlight, id)
	delete(w.ends, id)
	c := w.ordered[id]
	if w.caDown {
		c.Problem = nextProblem(c.Problem, "no response", w.now)
		w.put(c)
		return
	}
	rejected := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !w.fails(name) })
	switch {
	case len(rejected) == 0:
		if c.Issuer != w.authority.directory {
			c.Since = w.now
		}
		c.Names, c.Issuer, c.Content, c.Problem = names, w.authority.directory, swarm.Digest("signed/"+id+w.now.String()), nil
		c.Expires, c.Renew = w.now.Add(w.lifetime), w.now.Add(w.lifetime*2/3)
	case len(names) == 1:
		c.Problem = nextProblem(c.Problem, "refused", w.now)
	default:
		newlyRejected := false
		for _, name := range rejected {
			own := swarm.HostCertificate{ID: name, Names: []string{name}, Issuer: swarm.IssuerCluster, Content: "cluster", Expires: w.now.Add(leafLifetime), Renew: w.now.Add(leafLifetime * 2 / 3)}
			if at := w.at(name); at >= 0 {
				own = w.certs[at]
			}
			newlyRejected = newlyRejected || own.Problem == nil
			own.Problem = nextProblem(own.Problem, "refused", w.now)
			w.put(own)
		}
		if c.Content == "" {
			w.certs = slices.Delete(w.certs, w.at(id), w.at(id)+1)
			return
		}
		c.Problem = problemAfterRejection(c, "refused", newlyRejected, w.now)
	}
	w.put(c)
}

// missing returns the hosts that have no browser-trusted certificate.
func (w *simulation) missing() (missing []string) {
	index := swarm.IndexCertificates(w.certs)
	for _, host := range w.hosts {
		if best, _ := index.For(host, w.now); !best.Signed(w.now) {
			missing = append(missing, host)
		}
	}
	return missing
}

// runUntilIssued steps until every host has a trusted certificate and returns the elapsed simulated
// time.
func (w *simulation) runUntilIssued(t *testing.T, timeout time.Duration) time.Duration {
	t.Helper()
	began := w.now
	for len(w.missing()) > 0 && w.now.Sub(began) < timeout {
		w.step()
	}
	if missing := w.missing(); len(missing) > 0 {
		t.Fatalf("after %s, %d hosts have no certificate, including %s", w.now.Sub(began), len(missing), missing[0])
	}
	if len(w.violations) > 0 {
		t.Fatalf("%d violations, first: %s", len(w.violations), w.violations[0])
	}
	return w.now.Sub(began)
}

func names(n int, pattern string) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprintf(pattern, i))
	}
	return names
}

func TestManyHostsStayWithinRateLimits(t *testing.T) {
	t.Parallel()
	one := newSimulation(names(500, "h%d.example.org")...)
	if took := one.runUntilIssued(t, time.Hour); took > 5*time.Minute || one.signed != 10 {
		t.Errorf("500 names in one domain took %s and %d certificates", took, one.signed)
	}
	each := newSimulation(names(500, "example%d.org")...)
	if took := each.runUntilIssued(t, 4*time.Hour); took > 3*time.Hour || each.signed != 500 {
		t.Errorf("500 domains took %s and %d certificates", took, each.signed)
	}
}

// With one certificate each, 20 new names a day would exceed the per-domain rate limit.
func TestDailyPreviewsGetCertificates(t *testing.T) {
	t.Parallel()
	w := newSimulation()
	for day := range 60 {
		w.want(names(20, fmt.Sprintf("pr-%d-%%d.example.org", day))...)
		w.runUntilIssued(t, 12*time.Hour)
		for w.now.Before(noon.Add(time.Duration(day+1) * 24 * time.Hour)) {
			w.step()
		}
	}
}

func TestFailingNameDoesNotBlockOthers(t *testing.T) {
	w := newSimulation(names(100, "h%d.example.org")...)
	w.fails = func(name string) bool { return name == "h7.example.org" }
	for range 200 {
		w.step()
	}
	if missing := w.missing(); !slices.Equal(missing, []string{"h7.example.org"}) {
		t.Fatalf("%d names have no certificate", len(missing))
	}
	w.fails = func(string) bool { return false }
	if took := w.runUntilIssued(t, 7*time.Hour); w.signed > 25 {
		t.Errorf("it took %s and %d certificates", took, w.signed)
	}
}

// A new order for every deployment would exhaust the limit of 5 duplicate certificates per week.
func TestRedeployedStackReusesCertificate(t *testing.T) {
	w := newSimulation("shop.example.org")
	for range 20 {
		w.want("shop.example.org")
		w.runUntilIssued(t, time.Hour)
		w.want()
		for range 30 {
			w.step()
		}
	}
	if w.signed != 1 {
		t.Errorf("ordered %d certificates, want 1", w.signed)
	}
}

// TestHostsAlwaysHaveCertificate simulates years in which routes are added and removed, and names
// temporarily fail validation.
func TestHostsAlwaysHaveCertificate(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		w := newSimulation()
		w.canUseDNS = rapid.Bool().Draw(t, "records")
		w.lifetime = rapid.SampledFrom([]time.Duration{6 * 24 * time.Hour, 90 * 24 * time.Hour}).Draw(t, "life")
		all := append(names(30, "h%d.example.org"), "*.example.org", "example.org", "a.example.net", "*.example.net", "intranet", swarm.AnyHost)
		for range 8 {
			w.want(rapid.SliceOfN(rapid.SampledFrom(all), 0, 40).Draw(t, "hosts")...)
			wrong := rapid.SliceOfN(rapid.SampledFrom(all), 0, 3).Draw(t, "failing names")
			w.fails = func(name string) bool { return slices.Contains(wrong, name) }
			w.caDown = rapid.IntRange(0, 4).Draw(t, "away") == 4
			end := w.now.Add(time.Duration(rapid.IntRange(1, 100).Draw(t, "days")) * 24 * time.Hour)
			uncovered := make(map[string]int) // consecutive steps without a valid certificate
			for steps := 0; w.now.Before(end); steps++ {
				if w.step(); steps > 20_000 {
					t.Fatal("the planner never settles")
				}
				index := swarm.IndexCertificates(w.certs)
				for _, host := range w.hosts {
					if best, _ := index.For(host, w.now); best.Expires.After(w.now) {
						uncovered[host] = 0
					} else if uncovered[host]++; uncovered[host] > 3 {
						t.Fatalf("%s has no certificate", host)
					}
				}
			}
			for _, host := range w.missing() {
				if !w.caDown && !slices.Contains(wrong, host) && w.blockReason(host) == "" && end.Sub(noon) > 24*time.Hour {
					t.Fatalf("%s still has no trusted certificate", host)
				}
			}
			if len(w.violations) > 0 {
				t.Fatal(w.violations[0])
			}
		}
	})
}

// The outage lasts until the certificates have expired.
func TestSharedCertificatesSurviveCAOutage(t *testing.T) {
	t.Parallel()
	w := newSimulation(names(30, "h%d.example.org")...)
	w.runUntilIssued(t, time.Hour)
	w.caDown = true
	for steps := 0; w.now.Before(noon.Add(w.lifetime + 3*24*time.Hour)); steps++ {
		if w.step(); steps > 20_000 || len(w.violations) > 0 {
			t.Fatalf("after %d steps: %q", steps, w.violations)
		}
	}
	w.caDown = false
	w.fails = func(name string) bool { return name == "h7.example.org" } // its DNS record changed during the outage
	signed := w.signed
	for began := w.now; w.now.Before(began.Add(6*time.Hour + time.Minute)); {
		w.step()
	}
	if missing := w.missing(); !slices.Equal(missing, []string{"h7.example.org"}) || w.signed > signed || len(w.violations) > 0 {
		t.Errorf("missing = %q, new certificates = %d, violations = %q", missing, w.signed-signed, w.violations)
	}
	w.fails = func(string) bool { return false }
	w.runUntilIssued(t, 7*time.Hour)
}

// Routes that match any host need a certificate just like routes that name one.
func TestCatchAllRoutesGetCertificate(t *testing.T) {
	path := swarm.RouteRule{Match: swarm.MatchPrefix, Values: []string{"/"}}
	host := func(name string) swarm.RouteRule {
		return swarm.RouteRule{Match: swarm.MatchHost, Values: []string{name}}
	}
	for _, c := range []struct {
		route swarm.Route
		want  []string
	}{
		{swarm.Route{TLS: true, Rule: path}, []string{swarm.AnyHost}},
		{swarm.Route{TLS: true, Rule: swarm.RouteRule{Match: swarm.MatchHostRE, Values: []string{`^[a-z]+\.example\.org$`}}, Names: []string{"*.example.org"}}, []string{swarm.AnyHost, "*.example.org"}},
		{swarm.Route{TLS: true, Rule: host("10.0.0.1")}, []string{swarm.AnyHost}},
		{swarm.Route{TLS: true, Rule: host("shop.example.org")}, []string{"shop.example.org"}},
		{swarm.Route{Plain: true, Rule: path}, nil},
	} {
		if got := normalizeHosts(HostsOf([]swarm.Endpoint{{Routes: []swarm.Route{c.route}}})); !slices.Equal(got, c.want) {
			t.Errorf("hosts for %s = %q, want %q", c.route.Rule, got, c.want)
		}
	}
}

// Clients that connect to an IP address, and re-encrypting proxies, send the host only in the HTTP
// request. They must get a certificate without any configuration.
func TestClientsWithoutSNIGetCertificate(t *testing.T) {
	for _, c := range []struct{ hosts, want []string }{
		{[]string{"shop.example.org"}, []string{"shop.example.org", swarm.Unnamed}},
		{[]string{"shop.example.org", swarm.AnyHost}, []string{swarm.AnyHost, "shop.example.org"}},
		{nil, nil},
	} {
		w := newSimulation(c.hosts...)
		w.authority = newAuthority(swarm.CertificateSettings{Directory: Off})
		for range 3 {
			w.step()
		}
		var got []string
		for _, assigned := range swarm.AssignCertificates(w.certs, w.now) {
			got = append(got, assigned.Names...)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("hosts %q: assigned names = %q, want %q", c.hosts, got, c.want)
		}
		if w.want(); len(w.certs) > 0 { // remove the last route
			for end := w.now.Add(2 * unusedRetention); w.now.Before(end); {
				w.step()
			}
		}
		if len(w.certs) > 0 {
			t.Errorf("%d certificates remain without routes, want 0", len(w.certs))
		}
	}
}

func TestNormalizeHosts(t *testing.T) {
	got := normalizeHosts([]string{
		"Shop.Example.org.", "shop.example.org", "*.Example.org", "bücher.example", "10.0.0.1", "::1", "", "a b", ".", "*.",
		"my_Shop.example.org", "db--admin.example.org", "*.a-.example.org",
	})
	want := []string{"*.a-.example.org", "*.example.org", "db--admin.example.org", "my_shop.example.org", "shop.example.org", "xn--bcher-kva.example"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// Names that public CAs reject get a certificate from the cluster CA and a status that explains
// why. A private CA may still issue for them.
func TestNonPublicNamesDoNotBlockOthers(t *testing.T) {
	odd := []string{"db--admin.example.org", "my_shop.example.org"}
	w := newSimulation(append(names(30, "h%d.example.org"), odd...)...)
	for range 50 {
		w.step()
	}
	if missing := w.missing(); !slices.Equal(missing, odd) {
		t.Errorf("hosts without a trusted certificate = %q, want %q", missing, odd)
	}
	for _, host := range odd {
		own := w.certs[max(w.at(host), 0)]
		if reason, _ := w.problem(host, own, own); own.Issuer != swarm.IssuerCluster || !strings.Contains(reason, "public CAs reject names") {
			t.Errorf("%s: unexpected issuer %q or problem %q", host, own.Issuer, reason)
		}
	}

	w = newSimulation(w.hosts...)
	w.authority = newAuthority(swarm.CertificateSettings{Directory: "https://ca.example.org/dir"})
	w.runUntilIssued(t, time.Hour)
	for _, c := range w.certs {
		if len(c.Names) > 1 && slices.ContainsFunc(odd, func(host string) bool { return slices.Contains(c.Names, host) }) {
			t.Errorf("non-public name shares a certificate: %q", c.Names)
		}
	}
}

// The wildcard's domain no longer validates, and no route uses the wildcard name itself.
func TestHostGetsCertificateBeforeRejectedWildcardExpires(t *testing.T) {
	w := newSimulation("*.example.org")
	w.canUseDNS = true
	w.runUntilIssued(t, time.Hour)
	w.want("shop.example.org")
	w.fails = func(name string) bool { return name == "*.example.org" }
	for w.now.Before(noon.Add(w.lifetime + 24*time.Hour)) {
		w.step()
		if missing := w.missing(); len(missing) > 0 {
			t.Fatalf("%s has no certificate after %s", missing[0], w.now.Sub(noon))
		}
	}
}

func TestRetrySelectsOnlyFailedOrders(t *testing.T) {
	now := time.Now()
	inBackoff := func(host, domain string) swarm.HostCertificate {
		return swarm.HostCertificate{ID: host, Names: []string{host}, Problem: &swarm.CertificateProblem{Retry: now.Add(time.Hour), Domain: domain}}
	}
	s := snapshot{now: now, authority: authority{directory: "https://ca.example.org/dir"}, certs: []swarm.HostCertificate{
		inBackoff("a.example.org", ""), inBackoff("b.example.org", ""), inBackoff("full.example.net", "example.net"), {ID: "well.example.org", Names: []string{"well.example.org"}},
	}}
	for _, c := range []struct {
		hosts []string
		want  int
	}{{nil, 2}, {[]string{"b.example.org"}, 1}, {[]string{"full.example.net"}, 0}, {[]string{"well.example.org"}, 0}} {
		if again, err := s.retryable(c.hosts); len(again) != c.want || (err == nil) != (c.want > 0) {
			t.Errorf("hosts %q: %d retryable, want %d (err = %v)", c.hosts, len(again), c.want, err)
		}
	}
	s.blockedUntil = now.Add(time.Minute)
	if again, err := s.retryable(nil); err == nil {
		t.Errorf("%d orders are retryable during an account-wide rate limit, want an error", len(again))
	}
}

func TestHTTPChallengeNeedsListeningNode(t *testing.T) {
	port := func(number uint16, taken string) swarm.HostPort {
		return swarm.HostPort{Port: swarm.Port{Published: number}, Taken: taken, Secure: number == 443}
	}
	node := func(name string, state swarm.NodeState, ports ...swarm.HostPort) swarm.Node {
		return swarm.Node{State: state, Description: swarm.NodeDescription{Hostname: name, HostPorts: ports}}
	}
	taken := node("n1", swarm.NodeReady, port(80, "nginx (pid 812) has it"), port(443, ""))
	w := newSimulation("shop.example.org", "*.example.org")
	w.canUseDNS = true
	w.noHTTPReason = whyNoHTTP([]swarm.Node{taken, node("n2", swarm.NodeReady, port(443, "")), node("n3", swarm.NodeReady), node("n4", swarm.NodeDown, port(80, ""))})
	for _, want := range []string{"port 80 on n1: nginx (pid 812) has it", "n2 has HTTP disabled", "--acme-by-dns"} {
		if reason, _ := w.problem("shop.example.org", swarm.HostCertificate{}, swarm.HostCertificate{}); !strings.Contains(reason, want) {
			t.Errorf("problem %q does not contain %q", reason, want)
		}
	}
	for _, request := range decide(w.snapshot).order {
		if !slices.Equal(request.names, []string{"*.example.org"}) {
			t.Errorf("unexpected order for %q", request.names)
		}
	}
	for what, nodes := range map[string][]swarm.Node{
		"one node serves HTTP": {taken, node("n2", swarm.NodeReady, port(8080, ""))}, "no ports reported yet": {node("n1", swarm.NodeReady)},
	} {
		if reason := whyNoHTTP(nodes); reason != "" {
			t.Errorf("%s: got reason %q, want none", what, reason)
		}
	}
}
