package status

import (
	"fmt"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// The codes of problems with TLS certificates.
var (
	codeCertificateExpired = define(Definition{
		Code: "certificate-expired", Kind: "DOWN", Severity: Critical,
		Meaning: "The domain's certificate has expired, so browsers reject the site.",
		Remedy:  "Install a new one with `gitswarm cert set`. To use the cluster's own CA instead, run `gitswarm cert rm`.",
	})
	codeCertificateMissing = define(Definition{
		Code: "certificate-missing", Kind: "FAIL", Severity: Critical, Delay: 2 * time.Minute, // after the first retry
		Meaning: "The CA has issued no certificate for the domain, so browsers reject the site.",
		Remedy:  "Fix the cause that the message names, then run `gitswarm cert retry`.",
	})
	codeCertificateRenewal = define(Definition{
		Code: "certificate-renewal-failed", Kind: "WARN", Severity: Warning, Delay: 2 * time.Minute,
		Meaning: "The domain's certificate is still valid, but could not be renewed.",
		Remedy:  "Fix the cause that the message names, then run `gitswarm cert retry`.",
	})
	codeCertificateExpiring = define(Definition{
		Code: "certificate-expiring", Kind: "WARN", Severity: Warning,
		Meaning: "The domain's certificate expires soon, and has no successor.",
		Remedy:  "Install a new one with `gitswarm cert set`, or see with `gitswarm cert ls` why the CA has issued none.",
	})
)

// customExpiryWarning is how long before a custom certificate expires that becomes a problem.
const customExpiryWarning = 21 * 24 * time.Hour

// TLSHost is a domain that the cluster serves over HTTPS.
type TLSHost struct {
	Name         string
	Served       swarm.HostCertificate
	Custom       swarm.HostCertificate    // the best one that an operator supplied, even if it has expired
	HasSuccessor bool                     // another trusted certificate will replace Served
	Failure      swarm.CertificateProblem // why the CA does not issue a certificate that is due; zero if it does
}

// certificateProblems reports one problem for all domains that share a fault.
func (s Snapshot) certificateProblems() (found []Problem) {
	if s.Restricted || s.TLSHosts == nil {
		return nil
	}
	type fault struct {
		code Code
		text string
	}
	first, others := map[fault]int{}, map[int]int{}
	for _, host := range s.TLSHosts() {
		p := host.problem(s.Now)
		if at, seen := first[fault{p.Code, p.Text}]; seen {
			others[at]++
		} else if p.Code != "" {
			first[fault{p.Code, p.Text}], p.Subject = len(found), host.Name
			found = append(found, p)
		}
	}
	for at, n := range others {
		found[at].Text += fmt.Sprintf(" (+%d more domains)", n)
	}
	return found
}

func (h TLSHost) problem(now time.Time) Problem {
	served, failure := h.Served, h.Failure
	next := listCertificates
	if h.Custom.Secret == "" && h.Custom.Content != "" {
		next = action(viewDomains, "cert set CERTIFICATE KEY", "")
	}
	if pending := h.Custom.Problem; pending != nil && (pending.Retry.IsZero() || pending.Retry.After(h.Custom.Expires)) {
		failure = *pending // its secret has no usable successor
	} else if pending != nil {
		h.HasSuccessor = true
	}
	why := ""
	if failure.Reason != "" {
		why = ": " + failure.Reason
	}
	switch signed, date := served.Signed(now), served.Expires.UTC().Format(time.DateOnly); {
	case !signed && h.Custom.Content != "":
		text := "its certificate expired on " + h.Custom.Expires.UTC().Format(time.DateOnly) + ", so browsers reject the site" + why
		return Problem{Code: codeCertificateExpired, Since: h.Custom.Expires, Text: text, Action: next}
	case !signed && failure.Reason != "":
		return Problem{Code: codeCertificateMissing, Since: failure.Since, Text: "has no certificate that browsers trust" + why, Action: next}
	case !signed: // the cluster's own CA is all that was asked for, or the first order is in progress
	case !h.HasSuccessor && now.After(warnsAt(served)):
		return Problem{Code: codeCertificateExpiring, Since: warnsAt(served), Text: "its certificate expires on " + date + why, Action: next}
	case failure.Reason != "" && (served.Issuer == swarm.IssuerOwn || h.Failure.Reason != ""):
		text := "its certificate is valid until " + date + ", but was not renewed" + why
		return Problem{Code: codeCertificateRenewal, Since: failure.Since, Text: text, Action: listCertificates}
	}
	return Problem{}
}

// warnsAt returns when a certificate's expiry becomes a problem. Those that a program renews may be
// short-lived, and get time for that.
func warnsAt(c swarm.HostCertificate) time.Time {
	switch {
	case c.Issuer != swarm.IssuerOwn:
		return c.Expires.Add(-c.Expires.Sub(c.Renew) / 2)
	case c.Secret != "":
		return c.Expires.Add(-min(customExpiryWarning, c.Expires.Sub(c.Since)/4))
	}
	if at := c.Expires.Add(-customExpiryWarning); at.After(c.Since) {
		return at
	}
	return c.Since
}
