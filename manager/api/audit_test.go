package api

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/swarm"
)

// auditLog collects audit events, or fails with err.
type auditLog struct {
	Users
	events []swarm.Event
	err    error
}

func (l *auditLog) Audit(_ context.Context, event swarm.Event) error {
	l.events = append(l.events, event)
	return l.err
}

type syncer struct{ Sources }

func (syncer) SyncSource(context.Context, swarm.SourceID) error { return nil }

func TestOnlySuccessfulChangesAreAudited(t *testing.T) {
	server, cluster := newSmall(t, nil)
	log := &auditLog{}
	server.Users, server.Sources = log, syncer{}
	token := cluster.user("ana", swarm.UserCI, "", time.Now().Add(time.Hour))
	askAs(server, token, http.MethodGet, "/v1/sources/apps")
	askAs(server, token, http.MethodPost, "/v1/sources/missing/sync")
	askAs(server, token, http.MethodDelete, "/v1/sources/apps")
	askAs(server, token, http.MethodPost, "/v1/sources/apps/sync")
	if want := []swarm.Event{{Kind: "audit", By: "ana", Source: "apps", Text: "sync-source source=apps by ana"}}; !slices.Equal(log.events, want) {
		t.Errorf("events = %+v, want %+v", log.events, want)
	}
	log.err = errors.New("disk full")
	if resp := askAs(server, token, http.MethodPost, "/v1/sources/apps/sync"); resp.Code != http.StatusOK {
		t.Errorf("a change that was not recorded returned %d, want 200", resp.Code)
	}
}

func TestAuditEventsNameObjectsButNoValues(t *testing.T) {
	type request[T any] struct{ Body T }
	for want, input := range map[string]any{
		":op name=db content=(hidden) by ana":                       &request[SecretRequest]{SecretRequest{Name: "db", Content: []byte("hunter2")}},
		":op url=(hidden) password=(hidden) by ana":                 &request[SourceRequest]{SourceRequest{URL: "https://hunter2@git.test", Password: "hunter2"}},
		"shop:op service=shop/db args=(hidden) env=(hidden) by ana": &request[RunRequest]{RunRequest{Service: "shop/db", Args: []string{"hunter2"}, Env: []string{"A=hunter2"}}},
		"shop:op volume=shop/data by ana":                           &request[failoverBody]{failoverBody{Volume: "shop/data"}},
		`:op "source=x by bob\n" by ana`:                            &sourceParam{"x by bob\n"},
		"":                                                          &request[failoverBody]{failoverBody{Volume: "shop/data", DryRun: true}},

		":op rollbackOnErrors=false acmeEabHmacKey=(hidden) httpNodes= by ana": &request[configureBody]{
			configureBody{RollbackOnErrors: new(false), ACMEEABHMACKey: new("hunter2"), HTTPNodes: new("")},
		},
		"shop:op set=A,B remove=C by ana": &onStack[VariablesRequest]{
			"shop", VariablesRequest{Set: map[string]string{"B": "hunter2", "A": "hunter2"}, Remove: []string{"C"}},
		},
		"shop:op replicas=web:0 by ana": &onStack[scaleBody]{"shop", scaleBody{Replicas: map[string]int{"web": 0}}},
		"shop:op rule=capability value=NET_ADMIN by ana": &request[grantBody]{
			grantBody{Stack: "shop", Rule: "capability", Value: "NET_ADMIN"},
		},
	} {
		log, got := &auditLog{}, ""
		server := &Server{Config: Config{Users: log}}
		server.auditRequest(access.WithCaller(t.Context(), access.Caller{Name: "ana"}), "op", input)
		for _, event := range log.events {
			got += string(event.Stack) + ":" + event.Text
		}
		if got != want {
			t.Errorf("event = %q, want %q", got, want)
		}
	}
}
