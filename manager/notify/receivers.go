package notify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/mail"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/internal/util/prose"
	"github.com/gitswarm/gitswarm/manager/news"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Receivers returns the configured receivers with their queue length and last delivery error. Only
// the leader knows the errors.
func (n *Notifier) Receivers() []swarm.ReceiverStatus {
	view := n.Store.View()
	boxes, now := view.Told().Boxes, n.Store.Now()
	n.mu.Lock()
	defer n.mu.Unlock()
	var all []swarm.ReceiverStatus
	for _, r := range view.Receivers() {
		status := swarm.ReceiverStatus{Receiver: r, Waiting: waiting(boxes[r.Name])}
		if state := n.deliveries[r.Name]; state != nil {
			status.Problem = state.lastErr
			if missed := state.missed; state.failures == 0 && missed.recent(now) {
				status.Problem = fmt.Sprintf("missed %s: %s", prose.Plural(missed.count, "alert"), missed.reason)
			}
		}
		all = append(all, status)
	}
	return all
}

// failingCount is the number of consecutive failures that make a receiver a problem.
const failingCount = 3

// Failing returns the receivers to which this leader's deliveries keep failing, and those that have
// missed alerts.
func (n *Notifier) Failing() (all []status.FailingReceiver) {
	receivers, now := n.Store.View().Receivers(), n.Store.Now()
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, r := range receivers {
		state := n.deliveries[r.Name]
		if state == nil {
			continue
		}
		if state.failures >= failingCount {
			all = append(all, status.FailingReceiver{Name: r.Name, Error: state.lastErr, Since: state.since})
		}
		if missed := state.missed; missed.recent(now) {
			all = append(all, status.FailingReceiver{Name: r.Name, Error: missed.reason, Since: missed.first, Missed: missed.count})
		}
	}
	return all
}

// missedAlerts counts the alerts that were given up for a receiver.
type missedAlerts struct {
	count       int
	reason      string // for the last one
	first, last time.Time
}

// missedRetention is how long a missed alert remains a problem.
const missedRetention = 24 * time.Hour

func (m missedAlerts) recent(now time.Time) bool {
	return m.count > 0 && now.Sub(m.last) < missedRetention
}

func (n *Notifier) recordMissed(name string, count int, reason string) {
	n.Log.Warn("gave up delivering alerts", "receiver", name, "count", count, "reason", reason)
	now := n.Store.Now()
	n.mu.Lock()
	defer n.mu.Unlock()
	missed := &n.stateOf(name).missed
	if !missed.recent(now) {
		*missed = missedAlerts{first: now}
	}
	missed.count, missed.reason, missed.last = missed.count+count, reason, now
}

// forgetFailures ends the problems and the backoff of a receiver that has responded or was replaced.
func (n *Notifier) forgetFailures(name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if state := n.deliveries[name]; state != nil && state.failures+state.missed.count > 0 {
		state.forgetFailures()
		state.missed = missedAlerts{}
		n.changed.Notify()
	}
}

// SetReceiver adds a receiver, or replaces an existing receiver with the same name. The receiver is
// notified only of changes that happen after this call.
func (n *Notifier) SetReceiver(ctx context.Context, r swarm.Receiver, by string) error {
	r = withDefaults(r)
	if err := cmp.Or(n.validateHeartbeat(r), validateReceiver(ctx, r)); err != nil {
		return err
	}
	view := n.Store.View()
	if len(view.Receivers()) == 0 { // first receiver: record the current state as the baseline
		notified := view.Told()
		situation := n.situation(ctx, nil)
		situation.Coded, situation.CronJobs = false, nil // such problems are still news to the first receiver
		states, _, _ := new(news.Tracker).Evaluate(situation, notified.States)
		if err := n.saveState(ctx, swarm.Told{States: states, Version: notified.Version}); err != nil {
			return fmt.Errorf("initialize notifications: %w", err)
		}
	}
	if r.Kind == swarm.ReceiverHeartbeat {
		defer n.heartbeatAdded.Notify()
	}
	err := n.propose(ctx, store.Command{By: by, PutReceiver: &r})
	if err == nil {
		n.forgetFailures(r.Name)
	}
	return err
}

// RemoveReceiver removes a receiver and discards its pending notifications.
func (n *Notifier) RemoveReceiver(ctx context.Context, name, by string) error {
	return n.propose(ctx, store.Command{By: by, DropReceiver: &name})
}

func (n *Notifier) propose(ctx context.Context, c store.Command) error {
	_, err := n.Store.Propose(ctx, c)
	n.changed.Notify()
	return err
}

// TestReceiver sends a test message to the named receiver and returns its response.
func (n *Notifier) TestReceiver(ctx context.Context, name string) (string, error) {
	for _, r := range n.Store.View().Receivers() {
		if r.Name == name {
			response, err := n.send(ctx, r, testMessage(r, n.Store.Now()))
			if err == nil {
				n.forgetFailures(name)
			}
			return response, err
		}
	}
	return "", fmt.Errorf("receiver %q not found: run `gitswarm notify ls` to list receivers", name)
}

// testMessage returns a message about a fictitious stack.
func testMessage(r swarm.Receiver, now time.Time) message {
	m := newMessage(r, swarm.Outbox{News: []swarm.Notification{{
		At: now, Event: swarm.NewsRolledBack, Stack: "example", Revision: swarm.NewRevision("main", "3f2c91a0b1c2d3e4f5a6b7c8d9e0f1a2b3c4d5e6"),
		Author: "gitswarm notify test", Why: "this is only a test",
	}}})
	m.ID = fmt.Sprintf("%s-test-%d", r.Name, now.UnixMilli())
	m.Title = "test: " + m.Title
	m.Text = "This is a test notification. No action is needed.\n" + m.Text
	return m
}

// withDefaults derives a receiver's kind, password and sender from its URL. Fields that are already
// set are kept.
func withDefaults(r swarm.Receiver) swarm.Receiver {
	u, err := url.Parse(r.URL)
	if err != nil {
		return r
	}
	kind := swarm.ReceiverWebhook
	switch {
	case u.Scheme == "smtp" || u.Scheme == "smtps":
		kind = swarm.ReceiverEmail
	case u.Hostname() == "hooks.slack.com" || strings.HasSuffix(u.Path, "/slack"):
		kind = swarm.ReceiverSlack
	}
	r.Kind = cmp.Or(r.Kind, kind)
	if password, set := u.User.Password(); set && r.Kind == swarm.ReceiverEmail {
		r.Password = cmp.Or(r.Password, password)
		u.User = url.User(u.User.Username())
		r.URL = u.String()
	}
	if r.Kind == swarm.ReceiverEmail && strings.Contains(u.User.Username(), "@") {
		r.From = cmp.Or(r.From, u.User.Username())
	}
	return r
}

// Limits on a receiver's configuration.
const (
	maxHeaders    = 20
	maxPatterns   = 100
	maxRecipients = 50
)

var (
	namePattern       = lazyregexp.New(`^[a-z0-9][a-z0-9._-]{0,62}$`)
	headerNamePattern = lazyregexp.New("^[A-Za-z0-9!#$%&'*+.^_`|~-]+$") // RFC 9110, section 5.6.2
)

// validateReceiver returns an error if the receiver's settings would prevent delivery. The error
// never contains secrets.
func validateReceiver(ctx context.Context, r swarm.Receiver) error {
	if !namePattern.MatchString(r.Name) {
		return fmt.Errorf("invalid receiver name %q: use only lowercase letters, digits, \".\", \"-\" and \"_\"", r.Name)
	}
	for _, event := range r.On {
		if !slices.Contains(swarm.NewsEvents(), event) {
			return fmt.Errorf("unknown event %q: must be one of %s", event, eventNames())
		}
	}
	for _, pattern := range r.Stacks {
		if _, err := path.Match(pattern, ""); err != nil || pattern == "" || len(r.Stacks) > maxPatterns {
			return fmt.Errorf("invalid stack name pattern %q: use a pattern such as shop or shop-*", pattern)
		}
	}
	u, err := url.Parse(r.URL)
	if err != nil || u.Hostname() == "" {
		return errors.New("invalid receiver URL: must be a URL with a host") // the URL may be a secret
	}
	if r.Kind == swarm.ReceiverEmail {
		return validateEmail(r, u)
	}
	if r.From != "" || len(r.To) > 0 || r.Password != "" {
		return fmt.Errorf("--from, --to and --password-file apply only to email, not to %s receivers: remove them or use an smtp:// URL", r.Kind)
	}
	if u.Scheme != "https" && u.Scheme != "http" {
		return fmt.Errorf("%s receivers need an https:// or http:// URL, not %s://", r.Kind, u.Scheme)
	}
	if len(r.Headers) > maxHeaders {
		return fmt.Errorf("too many headers: got %d, the maximum is %d", len(r.Headers), maxHeaders)
	}
	for _, header := range r.Headers {
		if !headerNamePattern.MatchString(header.Name) || strings.ContainsFunc(header.Value, unicode.IsControl) {
			return fmt.Errorf("invalid header %q: write one NAME: VALUE per line", header.Name)
		}
	}
	_, err = newRequest(ctx, r, testMessage(r, time.Time{}))
	return err
}

func validateEmail(r swarm.Receiver, u *url.URL) error {
	if u.Scheme != "smtp" && u.Scheme != "smtps" {
		return fmt.Errorf("email receivers need an smtp://HOST:587 or smtps://HOST URL, not %s://", u.Scheme)
	}
	if len(r.Headers) > 0 || r.Body != "" {
		return errors.New("--header-file and --body-file apply only to webhooks, not to email: remove them")
	}
	if len(r.To) == 0 || len(r.To) > maxRecipients || r.From == "" {
		return fmt.Errorf("email needs a sender (--from) and 1 to %d recipients (--to)", maxRecipients)
	}
	for _, address := range append([]string{r.From}, r.To...) {
		if _, err := mail.ParseAddress(address); err != nil {
			return fmt.Errorf("invalid email address %q", address)
		}
	}
	return nil
}

func eventNames() string {
	var all []string
	for _, event := range swarm.NewsEvents() {
		all = append(all, string(event))
	}
	return strings.Join(all, ", ")
}
