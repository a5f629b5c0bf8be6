package notify

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"github.com/wneessen/go-mail"

	"github.com/gitswarm/gitswarm/internal/util/netutil/retryafter"
	"github.com/gitswarm/gitswarm/manager/news"
	"github.com/gitswarm/gitswarm/swarm"
)

// A delivery is one attempt to send the oldest notifications in an outbox. It gives up a notification
// only if the receiver accepts another message in its place. A receiver that rejects everything is
// misconfigured, and its notifications wait for the repair.
type delivery struct {
	*Notifier
	receiver swarm.Receiver

	// persistent is set if earlier attempts have failed too. An error that should have been temporary
	// may then be caused by the message.
	persistent bool

	resume *postponedError // of the previous attempt, or nil
}

// postponedError means that a Retry-After header has interrupted a substitution. The next attempt
// continues it, because starting over would only meet the same rejection and the same header.
type postponedError struct {
	error
	rejection     error
	briefRejected bool
}

func (e *postponedError) Unwrap() error { return e.error }

// run sends one message. It records in the Raft log which notifications the message contains, and
// afterwards that they were delivered. It reports whether it has left a part of the batch for the next one.
func (d delivery) run(ctx context.Context) (split bool, err error) {
	for limit := 0; ; split = true {
		var batch swarm.Outbox
		err := d.updateOutbox(ctx, d.receiver.Name, func(box swarm.Outbox) (updated swarm.Outbox) {
			if limit > 0 {
				box.Leaving = min(limit, len(box.News))
			}
			updated, batch = news.BeginSend(box)
			return updated
		})
		if err != nil || len(batch.News) == 0 {
			return split, err
		}
		m := newMessage(d.receiver, batch)
		if limit = len(batch.News) / 2; limit > 0 && d.receiver.Kind == swarm.ReceiverSlack && !fitsChat(m.Text) {
			continue
		}
		if d.resume != nil && limit == 0 {
			err = d.substitute(ctx, batch, d.resume.rejection, d.resume.briefRejected)
		} else if err = d.sendToAll(ctx, m); d.rejectsMessage(err) {
			if limit > 0 {
				continue
			}
			err = d.substitute(ctx, batch, err, false)
		}
		if err == nil {
			d.ack(ctx, d.receiver.Name, batch)
		}
		return split, err
	}
}

// substitute sends something in place of a single notification that the receiver has rejected.
func (d delivery) substitute(ctx context.Context, batch swarm.Outbox, rejection error, briefRejected bool) (err error) {
	if !briefRejected {
		err = d.sendToAll(ctx, briefMessage(d.receiver, batch))
		briefRejected = d.rejectsMessage(err)
	}
	if briefRejected {
		err = d.sendToAll(ctx, rejectionNotice(d.receiver, batch))
	}
	if _, busy := errors.AsType[*retryafter.BusyError](err); busy {
		return &postponedError{err, rejection, briefRejected}
	}
	if err != nil {
		return err
	}
	// The receiver may have recovered between the requests.
	if err := d.sendToAll(ctx, newMessage(d.receiver, batch)); err != nil {
		d.recordMissed(d.receiver.Name, 1, rejection.Error())
	}
	return nil
}

// sendToAll sends a message. An email that fails for some recipients still goes to the others.
func (d delivery) sendToAll(ctx context.Context, m message) error {
	_, err := d.send(ctx, d.receiver, m)
	if len(d.receiver.To) < 2 || !d.rejectsEmailAt(err, mail.ErrSMTPRcptTo) {
		return err
	}
	var failures []error
	for _, to := range d.receiver.To {
		one := d.receiver
		one.To = []string{to}
		if _, err := d.send(ctx, one, m); err != nil {
			failures = append(failures, err)
		}
	}
	switch len(failures) {
	case 0:
	case len(d.receiver.To):
		if at := slices.IndexFunc(failures, d.rejectsMessage); at >= 0 {
			return failures[at]
		}
		return err
	default:
		d.recordMissed(d.receiver.Name, len(m.News), failures[0].Error())
	}
	return nil
}

// rejectsMessage reports whether the receiver might accept a different message.
func (d delivery) rejectsMessage(err error) bool {
	response, ok := errors.AsType[*responseError](err)
	if !ok {
		return d.rejectsEmailAt(err, mail.ErrSMTPDataClose)
	}
	switch response.status {
	case http.StatusRequestTimeout, http.StatusTooEarly, http.StatusTooManyRequests:
		return false
	case http.StatusUnauthorized, http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusGone:
		return false // the URL or the credentials are wrong
	}
	// A web application firewall responds with 403, and a proxy with 502 if the message crashes its upstream.
	return response.status/100 == 4 || d.persistent && response.status/100 == 5
}

// rejectsEmailAt reports whether a mail server has rejected the given step of a transaction. Its
// replies 5xx are permanent, and 4xx are temporary (RFC 5321, section 4.2.1).
func (d delivery) rejectsEmailAt(err error, step mail.SendErrReason) bool {
	reply, ok := errors.AsType[*mail.SendError](err)
	if !ok || reply.Reason != step {
		return false
	}
	permanent, temporary := reply.ErrorCode()/100 == 5, reply.ErrorCode()/100 == 4
	return permanent || temporary && d.persistent
}
