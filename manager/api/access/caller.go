package access

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/swarm"
)

// Ranks returns the RBAC roles from least to most privileged. Each role includes the permissions of
// those before it.
func Ranks() []swarm.UserRole {
	return []swarm.UserRole{swarm.UserViewer, swarm.UserCI, swarm.UserOperator, swarm.UserAdmin}
}

// Caller is the authenticated identity behind a request.
type Caller struct {
	Name   string         `json:"name"`
	Role   swarm.UserRole `json:"role"`
	Source swarm.SourceID `json:"source,omitempty"` // if set, the only source or environment that the caller can access; see Sees
	Token  string         `json:"token,omitempty"`  // ID of the token that authenticated the caller
	Until  time.Time      `json:"until,omitzero"`   // for login sessions, when the session must be validated again

	Session swarm.Session `json:"session,omitempty"` // set if the caller has logged in to the web UI

	Socket bool `json:"-"` // the request arrived on the local control socket
	Passed bool `json:"-"` // the request was forwarded by another manager

	Scope Scope `json:"-"` // resolves Source if it is an environment; without it, such a caller sees nothing
}

// Scope is a set of sources that can change during a request.
type Scope interface {
	Contains(swarm.SourceID) bool
}

// Restriction describes what the caller is limited to, such as "environment staging".
func (c Caller) Restriction() string {
	if name := c.Source.ScopedEnvironment(); name != "" {
		return "environment " + name
	}
	return "source " + string(c.Source)
}

type callerKey struct{}

// WithCaller returns a copy of ctx that carries caller.
func WithCaller(ctx context.Context, caller Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, caller)
}

// CallerOf returns the caller stored in ctx, or the zero Caller if there is none.
func CallerOf(ctx context.Context) Caller {
	caller, _ := ctx.Value(callerKey{}).(Caller)
	return caller
}

// By returns the name of the caller stored in ctx.
func By(ctx context.Context) string { return CallerOf(ctx).Name }

// Authorize returns a 403 error if the caller is not authorized to perform operation, and nil otherwise.
func (c Caller) Authorize(operation string, terms Requirements) error {
	if terms.Role == "" {
		return nil
	}
	have, need := slices.Index(Ranks(), c.Role), slices.Index(Ranks(), terms.Role)
	switch {
	case have < 0 || need < 0 || have < need:
		return failure.New(http.StatusForbidden, fmt.Sprintf("%s requires role %s; %s has role %s", operation, terms.Role, cmp.Or(c.Name, "the caller"), cmp.Or(c.Role, "none")),
			"ask an admin for a token with that role: gitswarm user add NAME --role "+string(terms.Role))
	case c.Source != "" && !terms.Bound:
		return failure.New(http.StatusForbidden, fmt.Sprintf("token %s is restricted to %s; %s requires a cluster-wide token", c.Name, c.Restriction(), operation),
			"use a token created without --source or --env")
	case terms.Socket && !c.Socket:
		return failure.New(http.StatusForbidden, operation+" is available only on the node's local socket", "run the command on that node")
	}
	return nil
}

// Sees reports whether the caller may see the stacks of source.
func (c Caller) Sees(source swarm.SourceID) bool {
	if c.Source.ScopedEnvironment() != "" {
		return c.Scope != nil && c.Scope.Contains(source)
	}
	return c.Source == "" || c.Source == source
}

// CallerHeader carries the original caller of a forwarded request. It is trusted only on
// connections from other managers.
const CallerHeader = "Gitswarm-Caller"

// Header encodes the caller as the value of CallerHeader.
func (c Caller) Header() string {
	data, _ := json.Marshal(c) // cannot fail for these field types
	return base64.StdEncoding.EncodeToString(data)
}

// ReadCaller decodes a value produced by [Caller.Header].
func ReadCaller(header string) (Caller, error) {
	var caller Caller
	data, err := base64.StdEncoding.DecodeString(header)
	if err == nil {
		err = json.Unmarshal(data, &caller)
	}
	if err != nil {
		return Caller{}, fmt.Errorf("parse caller header: %w", err)
	}
	return caller, nil
}
