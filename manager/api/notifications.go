package api

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/swarm"
)

// Notifications manages the receivers of notifications.
type Notifications interface {
	Receivers() []swarm.ReceiverStatus // sorted by name
	SetReceiver(ctx context.Context, receiver swarm.Receiver, by string) error
	RemoveReceiver(ctx context.Context, name, by string) error
	// TestReceiver sends a test notification and returns the receiver's response.
	TestReceiver(ctx context.Context, name string) (string, error)
}

type receiverParam struct {
	Receiver string `path:"receiver" maxLength:"63"`
}

func (s *Server) receiverRoutes(to router) {
	add(to, reading("list-receivers", "/v1/notifications", "List notification receivers, without their secrets"), s.listReceivers)
	add(to, acting("set-receiver", "/v1/notifications", "Add or update a notification receiver"), s.setReceiver)
	add(to, acting("test-receiver", "/v1/notifications/{receiver}/test", "Send a test notification and return the receiver's response"), s.testReceiver)
	add(to, huma.Operation{
		OperationID: "remove-receiver", Method: http.MethodDelete, Path: "/v1/notifications/{receiver}",
		Summary: "Remove a notification receiver", DefaultStatus: http.StatusOK,
	}, s.removeReceiver)
}

func (s *Server) listReceivers(context.Context, *none) (*body[[]Receiver], error) {
	all := []Receiver{}
	if s.Notifications == nil {
		return answer(all)
	}
	for _, r := range s.Notifications.Receivers() {
		out := Receiver{
			Name: r.Name, Kind: string(r.Kind), From: r.From, To: r.To, Stacks: r.Stacks, Reasons: r.Reasons, Waiting: r.Waiting, Problem: r.Problem,
		}
		if u, err := url.Parse(r.URL); err == nil {
			out.Host = u.Host
		}
		for _, header := range r.Headers {
			out.Headers = append(out.Headers, header.Name)
		}
		for _, event := range r.On {
			out.On = append(out.On, string(event))
		}
		all = append(all, out)
	}
	return answer(all)
}

func (s *Server) setReceiver(ctx context.Context, in *struct{ Body ReceiverRequest }) (*body[Done], error) {
	if s.Notifications == nil {
		return nil, errNotificationsUnsupported
	}
	r := in.Body
	receiver := swarm.Receiver{
		Name: r.Name, Kind: swarm.ReceiverKind(r.Kind), URL: r.URL, Body: r.Body, Password: r.Password, From: r.From, To: r.To,
		Stacks: r.Stacks, Reasons: r.Reasons,
	}
	for i, header := range r.Headers {
		name, value, found := strings.Cut(header, ":")
		if !found {
			return nil, Invalid(fmt.Sprintf("header %d has no colon", i+1), "use one NAME: VALUE per line")
		}
		receiver.Headers = append(receiver.Headers, swarm.NewsHeader{Name: strings.TrimSpace(name), Value: strings.TrimSpace(value)})
	}
	for _, event := range r.On {
		receiver.On = append(receiver.On, swarm.NotificationEvent(event))
	}
	if err := s.Notifications.SetReceiver(ctx, receiver, access.By(ctx)); err != nil {
		return nil, err
	}
	if receiver.Kind == swarm.ReceiverHeartbeat {
		return answer(Done{Text: "a heartbeat will be sent to " + r.Name + " every minute; to send one now, run: gitswarm notify test " + r.Name})
	}
	return answer(Done{Text: "notifications will be sent to " + r.Name + "; to send a test, run: gitswarm notify test " + r.Name})
}

func (s *Server) testReceiver(ctx context.Context, in *receiverParam) (*body[Done], error) {
	if s.Notifications == nil {
		return nil, errNotificationsUnsupported
	}
	result, err := s.Notifications.TestReceiver(ctx, in.Receiver)
	if err != nil {
		return nil, err
	}
	return answer(Done{Text: result})
}

func (s *Server) removeReceiver(ctx context.Context, in *receiverParam) (*body[Done], error) {
	if s.Notifications == nil {
		return nil, errNotificationsUnsupported
	}
	if err := s.Notifications.RemoveReceiver(ctx, in.Receiver, access.By(ctx)); err != nil {
		return nil, err
	}
	return answer(Done{Text: "notifications are no longer sent to " + in.Receiver})
}

var errNotificationsUnsupported = Conflict("this manager does not support notifications", "try another manager")
