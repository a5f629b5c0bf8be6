package certificates

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestChangeOfCAReissuesCertificates(t *testing.T) {
	const host, former, current = "shop.example.org", "https://test.example.org/dir", "https://ca.example.org/dir"
	switched, day := noon.Add(-time.Minute), 24*time.Hour
	for name, c := range map[string]struct {
		directory string
		switched  time.Time
		issuer    string
		failed    time.Time
		want      bool
	}{
		"after a change":                   {current, switched, former, time.Time{}, true},
		"after a failure at the former":    {current, switched, former, noon.Add(-time.Hour), true},
		"after a failure at the new CA":    {current, switched, former, noon, false},
		"once reissued":                    {current, switched, current, time.Time{}, false},
		"after an upgrade":                 {current, time.Time{}, former, time.Time{}, false},
		"a custom certificate":             {current, switched, swarm.IssuerOwn, time.Time{}, false},
		"after a change to a staging CA":   {letsEncryptStaging, switched, letsEncrypt, time.Time{}, false},
		"after ACME has been switched off": {Off, switched, former, time.Time{}, false},
	} {
		w := newSimulation(host)
		w.authority = newAuthority(swarm.CertificateSettings{Directory: c.directory, Switched: c.switched})
		old := swarm.HostCertificate{ID: host, Names: []string{host}, Content: "old", Issuer: c.issuer, Since: noon, Renew: noon.Add(60 * day), Expires: noon.Add(90 * day)}
		if !c.failed.IsZero() {
			old.Problem = &swarm.CertificateProblem{Since: c.failed, Retry: noon.Add(day)}
		}
		w.put(old)
		for w.now.Before(noon.Add(time.Hour)) {
			if w.step(); len(w.missing()) > 0 {
				t.Fatalf("%s: the host lost its certificate", name)
			}
		}
		if got := w.certs[w.at(host)].Content != "old"; got != c.want || w.signed > 1 || len(w.violations) > 0 {
			t.Errorf("%s: reissued = %t after %d orders, want %t; violations: %v", name, got, w.signed, c.want, w.violations)
		}
	}
}
