package consul

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/kv"
)

const (
	defaultLockDelay = 15 * time.Second

	// nodeCheck is Consul's check of whether a node is alive, and the only one that a session can have.
	nodeCheck = "serfHealth"
)

// session is a session in a response.
type session struct {
	ID            string
	Name          string
	Node          string
	LockDelay     time.Duration
	Behavior      string
	TTL           string
	NodeChecks    []string
	ServiceChecks []string
	CreateIndex   uint64
	ModifyIndex   uint64
}

func toSession(s *kv.Session) session {
	to := session{
		ID: s.ID, Name: s.Name, Node: s.Node, LockDelay: s.LockDelay, Behavior: "release", NodeChecks: []string{},
		CreateIndex: s.CreateIndex, ModifyIndex: s.CreateIndex,
	}
	if s.DeleteKeys {
		to.Behavior = "delete"
	}
	if s.TTL != 0 {
		to.TTL = fmt.Sprintf("%gs", s.TTL.Seconds()) // some clients parse only seconds
	}
	if s.NodeCheck {
		to.NodeChecks = []string{nodeCheck}
	}
	return to
}

// lockDelay is a duration such as "15s", or a number. As in Consul, a number below 1000 counts seconds
// and any other nanoseconds.
type lockDelay time.Duration

func (d *lockDelay) UnmarshalJSON(data []byte) error {
	var number float64
	if string(data) == "null" {
		return nil
	}
	if json.Unmarshal(data, &number) == nil {
		if number < 1000 {
			number *= float64(time.Second)
		}
		*d = lockDelay(min(number, float64(kv.MaxLockDelay)))
		return nil
	}
	var text string
	_ = json.Unmarshal(data, &text) // ParseDuration rejects what is not a string
	parsed, err := time.ParseDuration(text)
	if err != nil {
		return fmt.Errorf("LockDelay %.40s is not a duration such as \"15s\"", data)
	}
	*d = lockDelay(min(parsed, kv.MaxLockDelay))
	return nil
}

func (x *exchange) createSession() error {
	body := struct {
		Name, Behavior, TTL string
		LockDelay           lockDelay
		Checks, NodeChecks  []string
		ServiceChecks       []struct{ ID string }
	}{LockDelay: lockDelay(defaultLockDelay)}
	if err := x.decode(&body); err != nil {
		return err
	}
	ttl, err := time.ParseDuration(cmp.Or(body.TTL, "0s"))
	checks := slices.Concat(body.Checks, body.NodeChecks)
	switch {
	case err != nil:
		return kv.Errorf(kv.Invalid, "Request decode failed: TTL %.40q is not a duration such as \"30s\"", body.TTL)
	case body.LockDelay < 0:
		return kv.Errorf(kv.Invalid, "LockDelay must not be negative")
	case !slices.Contains([]string{"", "release", "delete"}, body.Behavior):
		return kv.Errorf(kv.Invalid, "Invalid Behavior setting %.40q: use release or delete", body.Behavior)
	case len(body.ServiceChecks) > 0 || slices.ContainsFunc(checks, func(check string) bool { return check != nodeCheck }):
		return kv.Errorf(kv.Invalid, "gitswarm supports no health check in a session except %s: use a TTL", nodeCheck)
	}

	response, err := x.do(kv.Request{Method: kv.CreateSession, Session: kv.Session{
		Name: body.Name, TTL: ttl, LockDelay: time.Duration(body.LockDelay), DeleteKeys: body.Behavior == "delete",
		NodeCheck: len(checks) > 0 || body.Checks == nil && body.NodeChecks == nil,
	}})
	if err != nil {
		return err
	}
	if len(response.Failed) > 0 {
		return response.Failed[0]
	}
	return x.json(http.StatusOK, struct{ ID string }{response.Sessions[0].ID})
}

var errMissingSession = &kv.Error{Code: kv.Invalid, Message: "Missing session"}

func (x *exchange) renewSession() error {
	if x.argument == "" {
		return errMissingSession
	}
	response, err := x.do(kv.Request{Method: kv.RenewSession, Session: kv.Session{ID: x.argument}})
	if err != nil {
		return err
	}
	return x.json(http.StatusOK, mapSlice(response.Sessions, toSession))
}

func (x *exchange) destroySession() error {
	if x.argument == "" {
		return errMissingSession
	}
	if _, err := x.do(kv.Request{Method: kv.DestroySession, Session: kv.Session{ID: x.argument}}); err != nil {
		return err
	}
	return x.json(http.StatusOK, true)
}

func (x *exchange) sessionInfo() error {
	if x.argument == "" {
		return errMissingSession
	}
	return x.sessions(kv.Session{ID: x.argument})
}

func (x *exchange) nodeSessions() error {
	if x.argument == "" {
		return kv.Errorf(kv.Invalid, "Missing node name")
	}
	return x.sessions(kv.Session{Node: x.argument})
}

func (x *exchange) listSessions() error { return x.sessions(kv.Session{}) }

func (x *exchange) sessions(match kv.Session) error {
	response, err := x.read(kv.Request{Method: kv.ListSessions, Session: match})
	if err != nil {
		return err
	}
	return x.json(http.StatusOK, mapSlice(response.Sessions, toSession))
}
