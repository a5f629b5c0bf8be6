package certificates

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"github.com/gitswarm/gitswarm/internal/util/shorten"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// startOrder runs an order in a new goroutine.
func (t *term) startOrder(ctx context.Context, authority authority, request request) {
	id := request.certificate.ID
	t.mu.Lock()
	t.inFlight[id] = request.names
	t.mu.Unlock()
	t.running.Go(func() {
		o := &ordering{term: t, authority: authority, certificate: request.certificate, names: request.names}
		var retryAfter time.Time                        // set from the CA's Retry-After header
		timeout := orderTimeout + 2*o.propagationTime() // on staging and in production
		orderCtx, cancel := context.WithTimeout(context.WithValue(ctx, retryAfterKey{}, &retryAfter), timeout)
		err := o.run(orderCtx)
		cancel()
		if err != nil && ctx.Err() == nil {
			o.logFailure(o.recordFailure(ctx, err, retryAfter), err)
		}
		t.mu.Lock()
		delete(t.inFlight, id)
		t.mu.Unlock()
		t.orderDone.Notify()
	})
}

func (o *ordering) logFailure(recordErr, reason error) {
	if recordErr != nil && !errors.Is(recordErr, store.ErrStale) {
		o.Log.Warn("failed to record certificate order failure; will retry", "host", o.names[0], "err", recordErr)
	}
	o.Log.Debug("certificate order failed", "host", o.names[0], "err", reason)
}

// recordFailure stores the reason why an order failed and schedules the retry.
func (o *ordering) recordFailure(ctx context.Context, err error, retryAfter time.Time) error {
	if errors.Is(err, store.ErrStale) { // another leader took over the order
		return nil
	}
	if rejected, ok := errors.AsType[rejections](err); ok {
		return o.recordRejections(ctx, rejected)
	}
	problem, isProblem := errors.AsType[acme.Problem](err)
	if isProblem && problem.Type == acme.ProblemTypeAccountDoesNotExist {
		err = errors.Join(err, o.updateIssuer(ctx, o.client.Directory, func(i *store.Issuer) { i.Account = "" }))
		o.forgetClient(o.client.Directory)
	}

	c, now := o.certificate, wallClock()
	if isProblem || c.Order != nil && now.Sub(c.Order.Began) > maxOrderAge { // else the CA did not respond and may have issued
		c.Order = nil
	}
	var accountWide bool
	c.Problem, accountWide = problemAfterFailure(c.Problem, err, o.names[0], retryAfter, now)
	if accountWide || isProblem && problem.Status == 503 {
		until := c.Problem.Retry
		if err := o.updateIssuer(ctx, o.authority.directory, func(i *store.Issuer) { i.Wait = until }); err != nil {
			return err
		}
	}
	return o.put(ctx, c)
}

// problemAfterFailure returns the problem to record for a host whose order failed. The retryAfter
// argument is the CA's Retry-After time, or zero. If accountWide is true, the CA rejects all of the
// account's orders until the problem's Retry time.
func problemAfterFailure(old *swarm.CertificateProblem, err error, host string, retryAfter, now time.Time) (problem *swarm.CertificateProblem, accountWide bool) {
	accountWide, domain, isLimited := limited(err, registeredDomain(host))
	if binding, ok := errors.AsType[bindingError](err); ok {
		err = binding // leaves room for the CA's reason
	}
	problem = nextProblem(old, oneLine(err.Error()), now)
	if isLimited {
		problem.Reason, problem.Domain = "rate limited by the CA", domain
	}
	if isLimited && !retryAfter.IsZero() {
		problem.Attempts-- // no validation was attempted
	}
	if isLimited && !retryAfter.IsZero() || retryAfter.After(problem.Retry) {
		problem.Retry = retryAfter
	}
	return problem, accountWide
}

// recordRejections records the names that failed validation. The remaining names are ordered again
// without them.
func (o *ordering) recordRejections(ctx context.Context, rejected rejections) error {
	now, reasons, newlyRejected := wallClock(), []string(nil), false
	for _, name := range o.names {
		problem, ok := rejected[name]
		if !ok {
			continue
		}
		reason := describeRejection(problem, o.usesDNS(name))
		reasons = append(reasons, reason)
		if len(o.names) == 1 {
			continue
		}
		single, _ := o.Store.View().Certificate(name)
		newlyRejected = newlyRejected || single.Problem == nil
		single.Problem = nextProblem(single.Problem, reason, now)
		if single.Content == "" {
			if err := o.signFor(ctx, name, &single); err != nil {
				return err
			}
		}
		if _, err := o.Store.Propose(ctx, store.Command{PutCertificate: &single}); err != nil {
			return err
		}
	}
	c := o.certificate
	c.Order = nil
	if len(o.names) > 1 && c.Version == 0 {
		return nil // not stored yet
	}
	if len(o.names) > 1 && c.Content == "" {
		_, err := o.Store.Propose(ctx, store.Command{DropCertificate: &c})
		return err
	}
	reason := reasons[0]
	if len(o.names) > 1 {
		reason = fmt.Sprintf("%d of %d names were rejected, including %s: %s", len(rejected), len(o.names), firstRejected(o.names, rejected), reason)
	}
	c.Problem = problemAfterRejection(c, reason, newlyRejected, now)
	return o.put(ctx, c)
}

// problemAfterRejection returns the problem to record when the CA rejects some of a certificate's
// names. If a name was rejected for the first time and the certificate expires soon, the other
// names are retried immediately.
func problemAfterRejection(c swarm.HostCertificate, reason string, newlyRejected bool, now time.Time) *swarm.CertificateProblem {
	problem := nextProblem(c.Problem, reason, now)
	if newlyRejected && expiresSoon(c, now) {
		problem.Retry = now
	}
	return problem
}

func firstRejected(names []string, rejected rejections) string {
	at := slices.IndexFunc(names, func(name string) bool { _, ok := rejected[name]; return ok })
	return names[at]
}

// rejections maps each rejected name in an order to the CA's error. A name is rejected if it fails
// validation or if the CA's policy forbids it.
type rejections map[string]acme.Problem

// Error implements error.
func (r rejections) Error() string { return fmt.Sprintf("%d names were rejected", len(r)) }

// pausedRE matches Let's Encrypt's response for names that have failed validation for too long.
var pausedRE = regexp.MustCompile(`prevented from requesting certificates for (.+) and possibly others.*(https://[!-~]+)`)

const maxPauseDetailLen = 16 << 10 // bytes; the link holds a token with the names

// pausedNames returns the names that the CA has paused, and the link that unpauses them. The error
// has the type of a rate limit, but waiting does not end it, and other names are not affected.
func pausedNames(problem acme.Problem) (names []string, link string) {
	match := pausedRE.FindStringSubmatch(problem.Detail)
	if problem.Type != acme.ProblemTypeRateLimited || match == nil || len(problem.Detail) > maxPauseDetailLen {
		return nil, ""
	}
	return strings.Split(match[1], ", "), match[2]
}

// rejectedNames returns the names that an error identifies as forbidden or paused, if any.
func rejectedNames(err error, names []string) rejections {
	problem, isProblem := errors.AsType[acme.Problem](err)
	paused, _ := pausedNames(problem)
	if !isProblem || problem.Type != acme.ProblemTypeRejectedIdentifier && paused == nil {
		return nil
	}
	rejected := make(rejections)
	for _, name := range names {
		at := slices.IndexFunc(problem.Subproblems, func(p acme.Subproblem) bool { return p.Identifier.Value == name })
		if at >= 0 {
			rejected[name] = problem.Subproblems[at].Problem
		} else if slices.Contains(paused, name) || strings.Contains(problem.Detail, strconv.Quote(name)) {
			// Let's Encrypt reports a single name only in the detail.
			rejected[name] = problem
		}
	}
	return rejected
}

// describeRejection returns a user-facing explanation of why a name was rejected and how to fix it.
func describeRejection(problem acme.Problem, byDNS bool) string {
	if _, link := pausedNames(problem); link != "" {
		return "the CA has paused this name after repeated failures: open " + link + " to unpause it, then run `gitswarm cert retry`"
	}
	summary := "the CA rejected the name"
	kind := strings.TrimPrefix(problem.Type, acme.ProblemTypeNamespace)
	switch kind {
	case "dns":
		summary = "the name does not resolve: add a DNS record that points to the cluster's nodes"
	case "connection":
		summary = "the CA cannot connect to port 80: open it to the Internet on every node that the name resolves to"
	case "unauthorized", "incorrectResponse":
		summary = "another server responded to the challenge: point the name's DNS records only at the cluster's nodes"
	case "caa":
		summary = "a CAA record for the domain does not allow this CA: add one that does"
	case "rejectedIdentifier", "unsupportedIdentifier":
		summary = "the CA does not issue certificates for this name"
	}
	if byDNS && slices.Contains([]string{"dns", "connection", "unauthorized", "incorrectResponse"}, kind) {
		summary = "the CA did not find the challenge's TXT record: check that acme_dns creates it in the public zone"
	}
	if problem.Detail == "" {
		return summary
	}
	return summary + " (" + oneLine(problem.Detail) + ")"
}

const maxDetailLen = 300 // bytes

// challengeTokenRE matches the challenge token in a CA error, which differs on every attempt.
var challengeTokenRE = regexp.MustCompile(`acme-challenge/[\w-]+`)

func oneLine(text string) string {
	text = challengeTokenRE.ReplaceAllString(strings.Join(strings.Fields(text), " "), "acme-challenge/…")
	return shorten.Bytes(text, maxDetailLen)
}

// retryBackoff is the backoff schedule for failed orders. It makes 5 attempts in the first hour,
// which is Let's Encrypt's hourly limit of failed validations per name.
var retryBackoff = []time.Duration{time.Minute, 5 * time.Minute, 15 * time.Minute, 30 * time.Minute, time.Hour, 2 * time.Hour, 4 * time.Hour, 6 * time.Hour}

// nextProblem returns a certificate's problem after one more failed attempt.
func nextProblem(old *swarm.CertificateProblem, reason string, now time.Time) *swarm.CertificateProblem {
	problem := &swarm.CertificateProblem{Reason: reason, Attempts: 1, Since: now}
	if old != nil {
		problem.Attempts, problem.Since = old.Attempts+1, old.Since
	}
	problem.Retry = now.Add(retryBackoff[min(problem.Attempts, len(retryBackoff))-1])
	return problem
}

// limited reports whether err is a rate limit error, and what the limit applies to. That is the
// whole account, one registered domain, or (if neither result is set) only the names in the order.
func limited(err error, domain string) (accountWide bool, limitedDomain string, ok bool) {
	problem, isProblem := errors.AsType[acme.Problem](err)
	if !isProblem || problem.Type != acme.ProblemTypeRateLimited {
		return false, "", false
	}
	switch detail := problem.Detail; {
	case strings.Contains(detail, "exact"), strings.Contains(detail, "failed authorizations"):
		return false, "", true
	case strings.Contains(detail, `"`+domain+`"`):
		return false, domain, true
	}
	return true, "", true
}
