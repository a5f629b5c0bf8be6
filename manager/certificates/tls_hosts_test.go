package certificates

import (
	"slices"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// problemsDuring runs the simulation, and returns each change of the cluster's problems. "" is none.
func (w *simulation) problemsDuring(days int) (codes []status.Code) {
	for end := w.now.AddDate(0, 0, days); w.now.Before(end); w.step() {
		var code status.Code
		for _, p := range status.New(status.Snapshot{Now: w.now, TLSHosts: w.tlsHosts}).Problems {
			code += p.Code
		}
		codes = slices.Compact(append(codes, code))
	}
	return codes
}

func TestCertificateProblemsAreRaisedAndCleared(t *testing.T) {
	const host = "shop.example.org"
	failing, working := func(string) bool { return true }, func(string) bool { return false }
	custom := func(w *simulation) {
		expires := noon.Add(30 * 24 * time.Hour)
		w.put(swarm.HostCertificate{
			ID: customPrefix + host, Names: []string{"other.example.org", host}, Content: "own", Issuer: swarm.IssuerOwn,
			Since: noon, Expires: expires, Renew: expires,
		})
	}
	check := func(w *simulation, what string, days int, want ...status.Code) {
		t.Helper()
		if got := w.problemsDuring(days); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", what, got, want)
		}
	}

	w := newSimulation(host)
	w.fails = failing
	check(w, "a first order fails", 1, "", "certificate-missing")
	w.fails = working
	check(w, "orders and renewals succeed", 70, "certificate-missing", "")
	w.fails = failing
	check(w, "renewals fail", 90, "", "certificate-renewal-failed", "certificate-expiring", "certificate-missing")

	w = newSimulation(host)
	custom(w)
	check(w, "the CA replaces a custom certificate", 40, "", "certificate-expiring", "")

	w = newSimulation(host)
	w.authority = newAuthority(swarm.CertificateSettings{})
	check(w, "only the cluster's CA is used", 1, "")
	custom(w)
	check(w, "a custom certificate runs out", 40, "", "certificate-expiring", "certificate-expired")

	w = newSimulation(host)
	w.fails = failing
	w.authority = newAuthority(swarm.CertificateSettings{Email: "ana@example.org", Switched: noon})
	w.put(swarm.HostCertificate{
		ID: host, Names: []string{host}, Content: "untrusted", Issuer: letsEncryptStaging,
		Since: noon, Renew: noon.AddDate(0, 0, 60), Expires: noon.AddDate(0, 0, 90),
	})
	check(w, "a staging certificate is not replaced", 1, "", "certificate-missing")
	w.fails = working
	check(w, "a staging certificate is replaced", 2, "certificate-missing", "")

	check(newSimulation("*.example.org"), "a wildcard without a DNS provider", 1, "certificate-missing")
	check(newSimulation("shop.internal"), "a name that no public CA signs", 1, "")
}
