package certificates

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/mholt/acmez/v3/acme"
	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	orderTimeout = 15 * time.Minute // excludes DNS propagation
	maxOrderAge  = 24 * time.Hour   // how long an order is resumed while the CA is not responding
	pollInterval = time.Second      // for orders that the CA is processing

	stagingTimeout      = orderTimeout / 2 // leaves the other half to the real order
	stagingOrderTimeout = 30 * time.Second // to create the order at the staging directory
)

// ordering runs one ACME order. Its certificate field mirrors the stored record, so the next leader
// can resume the same order.
type ordering struct {
	*term
	authority   authority
	certificate swarm.HostCertificate
	names       []string

	client      *acme.Client
	account     acme.Account
	order       acme.Order
	validations []validation
}

// validation is the authorization for one name and the challenge chosen to satisfy it.
type validation struct {
	authorization acme.Authorization
	challenge     acme.Challenge
}

// run completes the order and stores the issued certificate.
func (o *ordering) run(ctx context.Context) error {
	if order := o.certificate.Order; order != nil && order.Directory != o.authority.directory && order.Directory != o.authority.staging {
		o.certificate.Order = nil // the CA has been changed since
	}
	if o.needsStaging() {
		switch err := o.validateOnStaging(ctx); {
		case err == nil:
		case ctx.Err() != nil || errors.Is(err, store.ErrStale) || rejectsName(err):
			return err
		default: // staging has no SLA, and an outage does not mean that the names are invalid
			o.Log.Warn("staging directory failed; ordering the certificate without staging validation", "host", o.names[0], "err", err)
		}
	}
	if err := o.openOrder(ctx, o.authority.directory); err != nil {
		return err
	}
	if err := o.validate(ctx); err != nil {
		return err
	}
	return o.finalize(ctx)
}

// validateOnStaging validates the names against the staging directory.
func (o *ordering) validateOnStaging(ctx context.Context) error {
	// A Retry-After from staging must not delay production orders.
	ctx, cancel := context.WithTimeout(context.WithValue(ctx, retryAfterKey{}, new(time.Time)), stagingTimeout+o.propagationTime())
	defer cancel()
	orderCtx, cancelOrder := context.WithTimeout(ctx, stagingOrderTimeout)
	defer cancelOrder()
	err := o.openOrder(orderCtx, o.authority.staging)
	if err == nil {
		err = o.validate(ctx)
	}
	if err == nil {
		o.deactivateAuthorizations(ctx)
	}
	if problem, ok := errors.AsType[acme.Problem](err); ok && problem.Type == acme.ProblemTypeAccountDoesNotExist { // staging is reset occasionally
		err = errors.Join(err, o.updateIssuer(ctx, o.authority.staging, func(i *store.Issuer) { i.Account = "" }))
		o.forgetClient(o.authority.staging)
	}
	return err
}

// rejectsName reports whether err is the rejection of a name rather than a failure of the CA.
func rejectsName(err error) bool {
	rejected, _ := errors.AsType[rejections](err)
	for _, problem := range rejected {
		if problem.Type != acme.ProblemTypeServerInternal && problem.Type != acme.ProblemTypeRateLimited {
			return true
		}
	}
	return false
}

// needsStaging reports whether the names should be validated on staging first because they may not
// point to the cluster. Failures on staging do not count against the production rate limit.
func (o *ordering) needsStaging() bool {
	c := o.certificate
	if o.authority.staging == "" || c.Order != nil && !c.Order.Trial {
		return false
	}
	return c.Order != nil || c.Issuer != o.authority.directory || c.Problem != nil
}

// openOrder resumes the stored order at directory, or creates a new one and stores it with its
// challenge responses.
func (o *ordering) openOrder(ctx context.Context, directory string) (err error) {
	if o.client, o.account, err = o.ensureAccount(ctx, o.authority, directory); err != nil {
		return err
	}
	resumed := o.certificate.Order != nil && o.certificate.Order.Directory == directory
	if resumed {
		o.order, err = o.client.GetOrder(ctx, o.account, acme.Order{Location: o.certificate.Order.URL})
		if problem, isProblem := errors.AsType[acme.Problem](err); isProblem && problem.Status < http.StatusInternalServerError {
			resumed = false // the CA no longer has the order
		} else if err != nil {
			return fmt.Errorf("resume order: %w", err)
		}
	}
	if !resumed {
		if o.order, err = o.newOrder(ctx); err != nil {
			return err
		}
	}
	if o.validations, err = o.selectChallenges(ctx); err != nil || resumed {
		return err
	}
	return o.storeOrder(ctx, directory)
}

func (o *ordering) newOrder(ctx context.Context) (acme.Order, error) {
	request := acme.Order{}
	for _, name := range o.names {
		request.Identifiers = append(request.Identifiers, acme.Identifier{Type: "dns", Value: name})
	}
	if o.certificate.Issuer == o.client.Directory { // renewals are exempt from rate limits (RFC 9773, section 5)
		if leaf, err := o.leaf(ctx, o.certificate.Content); err == nil {
			request.Replaces, _ = acme.ARIUniqueIdentifier(leaf) // on error, the order counts against the limits
		}
	}
	order, err := o.client.NewOrder(ctx, o.account, request)
	if problem, isProblem := errors.AsType[acme.Problem](err); isProblem && request.Replaces != "" && problem.Type != acme.ProblemTypeRateLimited {
		request.Replaces = "" // already replaced, or unknown to the CA
		order, err = o.client.NewOrder(ctx, o.account, request)
	}
	if rejected := rejectedNames(err, o.names); len(rejected) > 0 {
		return acme.Order{}, rejected
	}
	if err != nil {
		return acme.Order{}, fmt.Errorf("order a certificate: %w", err)
	}
	return order, nil
}

// selectChallenges fetches the order's authorizations and picks an HTTP-01 or DNS-01 challenge for
// each.
func (o *ordering) selectChallenges(ctx context.Context) (validations []validation, err error) {
	for _, url := range o.order.Authorizations {
		authorization, err := o.client.GetAuthorization(ctx, o.account, url)
		if err != nil {
			return nil, fmt.Errorf("get authorization: %w", err)
		}
		challenge, err := o.selectChallenge(authorization)
		if err != nil {
			return nil, err
		}
		validations = append(validations, validation{authorization, challenge})
	}
	return validations, nil
}

// selectChallenge returns no challenge for an authorization that is already decided. That lists only
// the challenge that was used (RFC 8555, section 7.1.4), which may be of the other type.
func (o *ordering) selectChallenge(authorization acme.Authorization) (none acme.Challenge, err error) {
	if authorization.Status != acme.StatusPending {
		return none, nil
	}
	kind := acme.ChallengeTypeHTTP01
	if o.usesDNS(authorization.IdentifierValue()) {
		kind = acme.ChallengeTypeDNS01
	}
	i := slices.IndexFunc(authorization.Challenges, func(c acme.Challenge) bool { return c.Type == kind })
	if i < 0 {
		return none, fmt.Errorf("validate %s: the CA does not offer a %s challenge", authorization.IdentifierValue(), kind)
	}
	return authorization.Challenges[i], nil
}

// storeOrder writes the order to the log. It must be called before the CA sends challenge requests
// to the nodes.
func (o *ordering) storeOrder(ctx context.Context, directory string) error {
	next := o.certificate
	next.Order = &swarm.CertificateOrder{
		Directory: directory, URL: o.order.Location, Names: o.names, Trial: directory != o.authority.directory, Began: wallClock(),
	}
	for _, p := range o.validations {
		if p.challenge.Type == acme.ChallengeTypeHTTP01 && p.authorization.Status == acme.StatusPending {
			next.Order.Answers = append(next.Order.Answers, swarm.ChallengeAnswer{Token: p.challenge.Token, Text: p.challenge.KeyAuthorization})
		}
	}
	if !next.Order.Trial {
		key, err := newKey()
		if err != nil {
			return err
		}
		if next.Order.Key, err = o.Blobs.PutSecret(ctx, key); err != nil {
			return fmt.Errorf("store the private key: %w", err)
		}
	}
	return o.put(ctx, next)
}

// put stores next. It fails with store.ErrStale if the record was modified concurrently.
func (o *ordering) put(ctx context.Context, next swarm.HostCertificate) error {
	index, err := o.Store.Propose(ctx, store.Command{PutCertificate: &next})
	if err != nil {
		return err
	}
	next.Version = index
	o.certificate = next
	return nil
}

// validate completes the order's challenges. If the CA rejects any names, the error is of type
// rejections.
func (o *ordering) validate(ctx context.Context) error {
	pending := slices.DeleteFunc(slices.Clone(o.validations), func(p validation) bool { return p.authorization.Status != acme.StatusPending })
	records := slices.DeleteFunc(slices.Clone(pending), func(p validation) bool { return p.challenge.Type != acme.ChallengeTypeDNS01 })
	created, err := o.setRecords(ctx, records)
	defer o.removeRecords(ctx, created)
	if err != nil {
		return err
	}
	if len(pending) > len(records) {
		if err := o.Nodes.Reached(ctx, o.certificate.Version); err != nil {
			return fmt.Errorf("distribute challenge responses to nodes: %w", err)
		}
	}
	for _, p := range pending {
		if p.challenge.Status != acme.StatusPending {
			continue // already initiated
		}
		if _, err := o.client.InitiateChallenge(ctx, o.account, p.challenge); err != nil {
			return fmt.Errorf("validate %s: %w", p.authorization.IdentifierValue(), err)
		}
	}
	rejected := make(rejections)
	for _, p := range o.validations {
		_, err := o.client.PollAuthorization(ctx, o.account, p.authorization)
		problem, isProblem := errors.AsType[acme.Problem](err)
		switch {
		case isProblem && problem.Resource != nil:
			rejected[p.authorization.IdentifierValue()] = problem
		case err != nil:
			return fmt.Errorf("validate %s: %w", p.authorization.IdentifierValue(), err)
		}
	}
	if len(rejected) > 0 {
		return rejected
	}
	return nil
}

// deactivateAuthorizations forces the next staging order to validate again; CAs cache valid
// authorizations for weeks. Failures are harmless and only logged.
func (o *ordering) deactivateAuthorizations(ctx context.Context) {
	for _, p := range o.validations {
		if _, err := o.client.DeactivateAuthorization(ctx, o.account, p.authorization.Location); err != nil {
			o.Log.Debug("failed to deactivate staging authorization", "host", p.authorization.IdentifierValue(), "err", err)
		}
	}
}

// finalize finalizes a validated order, then downloads and stores the certificate.
func (o *ordering) finalize(ctx context.Context) error {
	key, err := o.Blobs.Get(ctx, o.certificate.Order.Key)
	if err != nil {
		return fmt.Errorf("read the private key: %w", err)
	}
	for o.order.Status != acme.StatusValid {
		switch o.order.Status {
		case acme.StatusReady:
			request, err := signingRequest(key, o.names)
			if err != nil {
				return err
			}
			if o.order, err = o.client.FinalizeOrder(ctx, o.account, o.order, request); err != nil {
				return fmt.Errorf("finalize order: %w", err)
			}
			continue
		case acme.StatusInvalid:
			return fmt.Errorf("finalize order: %w", orderError(o.order))
		}
		if o.order, err = o.client.GetOrder(ctx, o.account, o.order); err != nil {
			return fmt.Errorf("poll order: %w", err)
		}
		if o.order.Status == acme.StatusPending || o.order.Status == acme.StatusProcessing {
			if err := sleep.For(ctx, pollInterval); err != nil {
				return err
			}
		}
	}
	chains, err := o.client.GetCertificateChain(ctx, o.account, o.order.Certificate)
	if err != nil || len(chains) == 0 {
		return fmt.Errorf("fetch the certificate: %w", errors.Join(err, errors.New("no certificate received")))
	}
	return o.storeCertificate(ctx, key, chains[0])
}

func orderError(order acme.Order) error {
	if order.Error != nil {
		return *order.Error
	}
	return errors.New("the CA marked the order invalid")
}

// storeCertificate verifies and stores a newly issued certificate, which nodes then start serving.
func (o *ordering) storeCertificate(ctx context.Context, key []byte, chain acme.Certificate) error {
	content := slices.Concat(key, chain.ChainPEM)
	pair, err := tls.X509KeyPair(content, content)
	if err != nil {
		return fmt.Errorf("read the new certificate: %w", err)
	}
	for _, name := range o.names {
		if !slices.Contains(pair.Leaf.DNSNames, name) {
			return fmt.Errorf("the new certificate is not valid for %s", name)
		}
	}
	if err := o.awaitValidity(ctx, pair.Leaf); err != nil {
		return err
	}
	next := o.certificate
	if next.Content, err = o.Blobs.PutSecret(ctx, content); err != nil {
		return fmt.Errorf("store the new certificate: %w", err)
	}
	if next.Issuer != o.authority.directory {
		next.Issuer, next.Since = o.authority.directory, wallClock()
	}
	next.Names, next.Expires, next.Renew = o.names, pair.Leaf.NotAfter, renewalTime(pair.Leaf, chain.RenewalInfo)
	next.Order, next.Problem = nil, nil
	return o.put(ctx, next)
}

// awaitValidity keeps a valid certificate in use until its successor is valid too. A CA's clock may be
// ahead. After an error, the order is resumed with backoff.
func (o *ordering) awaitValidity(ctx context.Context, leaf *x509.Certificate) error {
	switch wait := leaf.NotBefore.Sub(wallClock()); {
	case wait <= 0 || !o.certificate.Signed(wallClock()):
		return nil
	case wait > time.Minute:
		return fmt.Errorf("%w: check the clocks of the CA and the managers", notYetValidError{leaf.NotBefore})
	default:
		return sleep.For(ctx, wait)
	}
}

// renewalTime returns when to renew a certificate. By default, that is after two thirds of its
// lifetime, or after half if it is short-lived. A time that the CA suggests through ARI (RFC 9773)
// takes precedence, unless it is too close to expiry or so early that renewals could loop.
func renewalTime(leaf *x509.Certificate, info *acme.RenewalInfo) time.Time {
	lifetime := leaf.NotAfter.Sub(leaf.NotBefore)
	if info != nil && info.HasWindow() {
		suggested := info.SelectedTime
		if suggested.After(leaf.NotBefore.Add(lifetime/3)) && suggested.Before(leaf.NotAfter.Add(-lifetime/10)) {
			return suggested
		}
	}
	if lifetime < 10*24*time.Hour {
		return leaf.NotAfter.Add(-lifetime / 2)
	}
	return leaf.NotAfter.Add(-lifetime / 3)
}

// renewalInfoInterval is how often ACME Renewal Information (ARI) is polled. A CA may request early
// renewal, for example before a mass revocation.
const renewalInfoInterval = 6 * time.Hour

// pollRenewalInfo schedules earlier renewals when the CA requests them.
func (t *term) pollRenewalInfo(ctx context.Context) error {
	authority := t.authorityFor(t.Settings(t.Store.View()))
	for _, c := range t.Store.View().Certificates() {
		if c.Issuer == authority.directory && c.Unused.IsZero() && c.Order == nil {
			controller.Step(ctx, 0)
			if err := t.checkRenewalInfo(ctx, authority, c); err != nil && ctx.Err() == nil {
				t.Log.Debug("failed to get certificate renewal information", "host", c.Names[0], "err", err)
			}
		}
	}
	return nil
}

func (t *term) checkRenewalInfo(ctx context.Context, authority authority, c swarm.HostCertificate) error {
	client, err := t.acmeClient(authority, authority.directory)
	if err != nil {
		return err
	}
	leaf, err := t.leaf(ctx, c.Content)
	if err != nil {
		return err
	}
	info, err := client.GetRenewalInfo(ctx, leaf)
	if err != nil || !info.SuggestedWindow.End.Before(c.Renew) {
		return err
	}
	c.Renew = info.SelectedTime
	_, err = t.Store.Propose(ctx, store.Command{PutCertificate: &c})
	return err
}

// leaf parses the first certificate of a stored chain.
func (t *term) leaf(ctx context.Context, content swarm.Digest) (*x509.Certificate, error) {
	data, err := t.Blobs.Get(ctx, content)
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(data, data)
	return pair.Leaf, err
}

func signingRequest(key []byte, names []string) ([]byte, error) {
	private, err := decodeKey(key)
	if err != nil {
		return nil, err
	}
	return x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: names}, private)
}

// usesDNS reports whether a name is validated with the DNS-01 challenge.
func (o *ordering) usesDNS(name string) bool {
	return o.authority.useDNS || strings.HasPrefix(name, "*.")
}

// propagationTime is how long one validation of the order may wait for DNS records.
func (o *ordering) propagationTime() time.Duration {
	if slices.ContainsFunc(o.names, o.usesDNS) {
		return maxPropagationWait
	}
	return 0
}

// txtRecord is the response to a DNS-01 challenge.
type txtRecord struct{ name, value string }

// setRecords creates the TXT records for DNS-01 challenges, and waits for them together. It returns
// the records to remove, even with an error.
func (o *ordering) setRecords(ctx context.Context, validations []validation) (records []txtRecord, err error) {
	if len(validations) > 0 && o.Records == nil {
		return nil, errors.New("this manager cannot create DNS records: set acme_dns in its configuration file")
	}
	var awaited []txtRecord
	for _, p := range validations {
		name := p.challenge.DNS01TXTRecordName() + "."
		r := txtRecord{o.propagation.target(ctx, name), p.challenge.DNS01KeyAuthorization()}
		awaited = append(awaited, r)
		err := o.Records.Set(ctx, r.name, r.value)
		if err != nil && r.name != name && o.Records.Set(ctx, name, r.value) == nil { // the provider follows the CNAME itself
			r.name, err = name, nil
		}
		if records = append(records, r); err != nil {
			return records, err
		}
	}
	failures := 0
	if problem := o.certificate.Problem; problem != nil {
		failures = problem.Attempts
	}
	var group errgroup.Group
	for _, r := range awaited {
		group.Go(func() error { return o.propagation.await(ctx, r.name, r.value, failures) })
	}
	return records, group.Wait()
}

// removeRecords deletes the records created by setRecords, even if ctx is canceled.
func (o *ordering) removeRecords(ctx context.Context, records []txtRecord) {
	for _, r := range records {
		if err := o.Records.Remove(context.WithoutCancel(ctx), r.name, r.value); err != nil {
			o.Log.Warn("failed to remove DNS challenge record", "record", r.name, "err", err)
		}
	}
}
