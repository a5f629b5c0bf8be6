package api

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/control/backend"
	"github.com/gitswarm/gitswarm/swarm"
)

// oneValue has the same value for every variable.
type oneValue struct {
	Stacks
	backend.Unsupported
}

func (oneValue) Variable(context.Context, swarm.StackName, string, bool) (string, error) {
	return "hunter2", nil
}

func TestOnlyAdminsReadValuesAndOnlyWithAnAuditEvent(t *testing.T) {
	server, cluster := newSmall(t, nil)
	log := &auditLog{}
	server.Users, server.Stacks = log, oneValue{}
	read := func(name string, role swarm.UserRole) (int, bool) {
		resp := askAs(server, cluster.user(name, role, "", time.Now().Add(time.Hour)), http.MethodGet, "/v1/stacks/shop/variables/PASSWORD")
		return resp.Code, strings.Contains(resp.Body.String(), "hunter2")
	}
	if code, got := read("olga", swarm.UserOperator); code != http.StatusForbidden || got {
		t.Errorf("an operator got status %d, with the value: %t", code, got)
	}
	if code, got := read("ana", swarm.UserAdmin); !got {
		t.Errorf("an admin got status %d", code)
	}
	if want := []swarm.Event{{Kind: "audit", By: "ana", Stack: "shop", Text: "get-variable name=PASSWORD by ana"}}; !slices.Equal(log.events, want) {
		t.Errorf("events = %+v, want %+v", log.events, want)
	}
	log.err = errors.New("disk full")
	if _, got := read("ben", swarm.UserAdmin); got {
		t.Error("a read that was not recorded returned the value")
	}
}
