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
	"time"

	"github.com/mholt/acmez/v3/acme"

	"github.com/gitswarm/gitswarm/internal/sleep"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	orderTakes = 15 * time.Minute // at most, DNS records included
	orderKept  = 24 * time.Hour   // while its authority does not answer
	askEvery   = time.Second      // while an authority works at an order

	trialTimeout      = orderTakes / 2   // leaves the other half to the real order
	trialOrderTimeout = 30 * time.Second // to create the order at the staging directory
)

// ordering is one order at work. Its certificate is always as the log has it, so that
// whoever leads next goes on with the same order.
type ordering struct {
	*term
	authority   authority
	certificate swarm.HostCertificate
	names       []string

	client  *acme.Client
	account acme.Account
	order   acme.Order
	proofs  []proof
}

// proof is how this cluster shows an authority that a name points to it.
type proof struct {
	authorization acme.Authorization
	challenge     acme.Challenge
}

// run gets a certificate, or an error that says why there is none.
func (o *ordering) run(ctx context.Context) error {
	if order := o.certificate.Order; order != nil && order.Directory != o.authority.directory && order.Directory != o.authority.trial {
		o.certificate.Order = nil // the cluster has another authority since
	}
	if o.needsTrial() {
		switch err := o.trial(ctx); {
		case err == nil:
		case ctx.Err() != nil || errors.Is(err, store.ErrStale) || refusesName(err):
			return err
		default: // staging has no service level, and its failure says nothing about the names
			o.Log.Warn("staging directory failed; ordering the certificate without a trial", "host", o.names[0], "err", err)
		}
	}
	if err := o.at(ctx, o.authority.directory); err != nil {
		return err
	}
	if err := o.prove(ctx); err != nil {
		return err
	}
	return o.finish(ctx)
}

// trial validates the names at the staging directory.
func (o *ordering) trial(ctx context.Context) error {
	// A Retry-After of the staging directory must not delay orders in production.
	ctx, cancel := context.WithTimeout(context.WithValue(ctx, waitKey{}, new(time.Time)), trialTimeout)
	defer cancel()
	ordering, cancelOrdering := context.WithTimeout(ctx, trialOrderTimeout)
	defer cancelOrdering()
	err := o.at(ordering, o.authority.trial)
	if err == nil {
		err = o.prove(ctx)
	}
	if err == nil {
		o.forgetTrial(ctx)
	}
	if problem, ok := errors.AsType[acme.Problem](err); ok && problem.Type == acme.ProblemTypeAccountDoesNotExist { // staging is reset at times
		err = errors.Join(err, o.changeIssuer(ctx, o.authority.trial, func(i *store.Issuer) { i.Account = "" }))
		o.forgetClient(o.authority.trial)
	}
	return err
}

// refusesName reports whether err is a verdict on a name, and not a failure of the CA.
func refusesName(err error) bool {
	refused, _ := errors.AsType[refusals](err)
	for _, problem := range refused {
		if problem.Type != acme.ProblemTypeServerInternal {
			return true
		}
	}
	return false
}

// needsTrial reports whether the names may point elsewhere. The trial directory tells at no
// cost, while failures at the authority itself are limited.
func (o *ordering) needsTrial() bool {
	c := o.certificate
	if o.authority.trial == "" || c.Order != nil && !c.Order.Trial {
		return false
	}
	return c.Order != nil || c.Issuer != o.authority.directory || c.Problem != nil
}

// at goes on with the order that the log names, or makes one, and notes what machines must
// answer.
func (o *ordering) at(ctx context.Context, directory string) (err error) {
	if o.client, o.account, err = o.accountAt(ctx, o.authority, directory); err != nil {
		return err
	}
	known := o.certificate.Order != nil && o.certificate.Order.Directory == directory
	if known {
		o.order, err = o.client.GetOrder(ctx, o.account, acme.Order{Location: o.certificate.Order.URL})
		if problem, said := errors.AsType[acme.Problem](err); said && problem.Status < http.StatusInternalServerError {
			known = false // the authority has forgotten it
		} else if err != nil {
			return fmt.Errorf("go on with the order: %w", err)
		}
	}
	if !known {
		if o.order, err = o.newOrder(ctx); err != nil {
			return err
		}
	}
	if o.proofs, err = o.findProofs(ctx); err != nil || known {
		return err
	}
	return o.note(ctx, directory)
}

func (o *ordering) newOrder(ctx context.Context) (acme.Order, error) {
	request := acme.Order{}
	for _, name := range o.names {
		request.Identifiers = append(request.Identifiers, acme.Identifier{Type: "dns", Value: name})
	}
	if o.certificate.Issuer == o.client.Directory { // a renewal, which counts against no limit (RFC 9773, section 5)
		if leaf, err := o.leaf(ctx, o.certificate.Content); err == nil {
			request.Replaces, _ = acme.ARIUniqueIdentifier(leaf) // without it the order counts
		}
	}
	order, err := o.client.NewOrder(ctx, o.account, request)
	if problem, said := errors.AsType[acme.Problem](err); said && request.Replaces != "" && problem.Type != acme.ProblemTypeRateLimited {
		request.Replaces = "" // it was replaced before, or the authority does not know it
		order, err = o.client.NewOrder(ctx, o.account, request)
	}
	if refused := refusedIn(err, o.names); len(refused) > 0 {
		return acme.Order{}, refused
	}
	if err != nil {
		return acme.Order{}, fmt.Errorf("order a certificate: %w", err)
	}
	return order, nil
}

// findProofs chooses how each name is proved that the authority still asks for.
func (o *ordering) findProofs(ctx context.Context) (proofs []proof, err error) {
	for _, url := range o.order.Authorizations {
		authorization, err := o.client.GetAuthorization(ctx, o.account, url)
		if err != nil {
			return nil, fmt.Errorf("ask how a name is proved: %w", err)
		}
		kind := acme.ChallengeTypeHTTP01
		if authorization.Wildcard || o.authority.byDNS {
			kind = acme.ChallengeTypeDNS01
		}
		at := slices.IndexFunc(authorization.Challenges, func(c acme.Challenge) bool { return c.Type == kind })
		if at < 0 {
			return nil, fmt.Errorf("prove %s: the authority takes no %s", authorization.IdentifierValue(), kind)
		}
		proofs = append(proofs, proof{authorization, authorization.Challenges[at]})
	}
	return proofs, nil
}

// note writes the order into the log before anybody asks the machines.
func (o *ordering) note(ctx context.Context, directory string) error {
	next := o.certificate
	next.Order = &swarm.CertificateOrder{
		Directory: directory, URL: o.order.Location, Names: o.names, Trial: directory != o.authority.directory, Began: wallClock(),
	}
	for _, p := range o.proofs {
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
			return fmt.Errorf("keep the private key: %w", err)
		}
	}
	return o.put(ctx, next)
}

// put changes the certificate in the log, unless somebody else has.
func (o *ordering) put(ctx context.Context, next swarm.HostCertificate) error {
	index, err := o.Store.Propose(ctx, store.Command{PutCertificate: &next})
	if err != nil {
		return err
	}
	next.Version = index
	o.certificate = next
	return nil
}

// prove has the authority look whether the names point here. Its error is of type refusals
// if some do not.
func (o *ordering) prove(ctx context.Context) error {
	open := slices.DeleteFunc(slices.Clone(o.proofs), func(p proof) bool { return p.authorization.Status != acme.StatusPending })
	records := slices.DeleteFunc(slices.Clone(open), func(p proof) bool { return p.challenge.Type != acme.ChallengeTypeDNS01 })
	defer o.removeRecords(ctx, records)
	if err := o.setRecords(ctx, records); err != nil {
		return err
	}
	if len(open) > len(records) {
		if err := o.Nodes.Reached(ctx, o.certificate.Version); err != nil {
			return fmt.Errorf("tell the machines what to answer: %w", err)
		}
	}
	for _, p := range open {
		if p.challenge.Status != acme.StatusPending {
			continue // it is at it already
		}
		if _, err := o.client.InitiateChallenge(ctx, o.account, p.challenge); err != nil {
			return fmt.Errorf("prove %s: %w", p.authorization.IdentifierValue(), err)
		}
	}
	refused := make(refusals)
	for _, p := range o.proofs {
		_, err := o.client.PollAuthorization(ctx, o.account, p.authorization)
		problem, said := errors.AsType[acme.Problem](err)
		switch {
		case said && problem.Resource != nil:
			refused[p.authorization.IdentifierValue()] = problem
		case err != nil:
			return fmt.Errorf("prove %s: %w", p.authorization.IdentifierValue(), err)
		}
	}
	if len(refused) > 0 {
		return refused
	}
	return nil
}

// forgetTrial has the next trial look again: authorities remember for weeks that a name led
// here. That costs nothing if it fails.
func (o *ordering) forgetTrial(ctx context.Context) {
	for _, p := range o.proofs {
		if _, err := o.client.DeactivateAuthorization(ctx, o.account, p.authorization.Location); err != nil {
			o.Log.Debug("trial of a certificate was not forgotten", "host", p.authorization.IdentifierValue(), "err", err)
		}
	}
}

// finish gets the certificate of an order whose names are proved.
func (o *ordering) finish(ctx context.Context) error {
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
				return fmt.Errorf("have the certificate signed: %w", err)
			}
			continue
		case acme.StatusInvalid:
			return fmt.Errorf("have the certificate signed: %w", orderError(o.order))
		}
		if o.order, err = o.client.GetOrder(ctx, o.account, o.order); err != nil {
			return fmt.Errorf("ask for the certificate: %w", err)
		}
		if o.order.Status == acme.StatusPending || o.order.Status == acme.StatusProcessing {
			if err := sleep.For(ctx, askEvery); err != nil {
				return err
			}
		}
	}
	chains, err := o.client.GetCertificateChain(ctx, o.account, o.order.Certificate)
	if err != nil || len(chains) == 0 {
		return fmt.Errorf("fetch the certificate: %w", errors.Join(err, errors.New("there is none")))
	}
	return o.keep(ctx, key, chains[0])
}

func orderError(order acme.Order) error {
	if order.Error != nil {
		return *order.Error
	}
	return errors.New("the authority has given the order up")
}

// keep writes a new certificate into the log. Machines use it from then on.
func (o *ordering) keep(ctx context.Context, key []byte, chain acme.Certificate) error {
	content := slices.Concat(key, chain.ChainPEM)
	pair, err := tls.X509KeyPair(content, content)
	if err != nil {
		return fmt.Errorf("read the new certificate: %w", err)
	}
	for _, name := range o.names {
		if !slices.Contains(pair.Leaf.DNSNames, name) {
			return fmt.Errorf("the new certificate does not hold for %s", name)
		}
	}
	next := o.certificate
	if next.Content, err = o.Blobs.PutSecret(ctx, content); err != nil {
		return fmt.Errorf("keep the new certificate: %w", err)
	}
	if next.Issuer != o.authority.directory {
		next.Issuer, next.Since = o.authority.directory, wallClock()
	}
	next.Names, next.Expires, next.Renew = o.names, pair.Leaf.NotAfter, renewalOf(pair.Leaf, chain.RenewalInfo)
	next.Order, next.Problem = nil, nil
	return o.put(ctx, next)
}

// renewalOf is when a new certificate is renewed: when its authority wants that (RFC 9773),
// else after two thirds of its life, or after half of a short one. An authority that names a
// time at which that would be too late, or would never end, is not heard.
func renewalOf(leaf *x509.Certificate, info *acme.RenewalInfo) time.Time {
	life := leaf.NotAfter.Sub(leaf.NotBefore)
	if info != nil && info.HasWindow() {
		at := info.SelectedTime
		if at.After(leaf.NotBefore.Add(life/3)) && at.Before(leaf.NotAfter.Add(-life/10)) {
			return at
		}
	}
	if life < 10*24*time.Hour {
		return leaf.NotAfter.Add(-life / 2)
	}
	return leaf.NotAfter.Add(-life / 3)
}

// adviseAfter is how often authorities are asked whether they want a certificate renewed
// sooner, as before they revoke many.
const adviseAfter = 6 * time.Hour

// followAdvice renews certificates sooner where their authority wants that.
func (t *term) followAdvice(ctx context.Context) {
	for sleep.For(ctx, adviseAfter) == nil {
		authority := t.authorityOf(t.Settings(t.Store.View()))
		for _, c := range t.Store.View().Certificates() {
			if c.Issuer == authority.directory && c.Unused.IsZero() && c.Order == nil {
				if err := t.askAdvice(ctx, authority, c); err != nil && ctx.Err() == nil {
					t.Log.Debug("authority did not say when a certificate is renewed", "host", c.Names[0], "err", err)
				}
			}
		}
	}
}

func (t *term) askAdvice(ctx context.Context, authority authority, c swarm.HostCertificate) error {
	client, err := t.clientOf(authority, authority.directory)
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

// leaf reads the first certificate of a stored chain.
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

// setRecords makes the DNS records that an authority asks for.
func (o *ordering) setRecords(ctx context.Context, proofs []proof) error {
	if len(proofs) > 0 && o.Records == nil {
		return errors.New("this manager cannot make DNS records: set acme_dns in its configuration file")
	}
	for _, p := range proofs {
		if err := o.Records.Set(ctx, recordName(p), p.challenge.DNS01KeyAuthorization()); err != nil {
			return err
		}
	}
	return nil
}

// removeRecords removes them again, also where the order was given up.
func (o *ordering) removeRecords(ctx context.Context, proofs []proof) {
	for _, p := range proofs {
		if o.Records == nil {
			return
		}
		if err := o.Records.Remove(context.WithoutCancel(ctx), recordName(p), p.challenge.DNS01KeyAuthorization()); err != nil {
			o.Log.Warn("dns record of an order was not removed", "record", recordName(p), "err", err)
		}
	}
}

func recordName(p proof) string { return p.challenge.DNS01TXTRecordName() + "." }
