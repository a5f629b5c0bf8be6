package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/kv"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// KV is the key-value store, with access to every keyspace.
type KV interface {
	kv.Backend
	Keyspace(swarm.StackName) *kv.Keyspace
	Usage() []Keyspace // sorted by stack
}

// Keyspace is a stack's usage of the key-value store.
type Keyspace = status.Keyspace

// KeyspaceParam selects a keyspace. It is exported because huma ignores unexported embedded fields.
type KeyspaceParam struct {
	Stack string `path:"stack" maxLength:"255" pattern:"^[a-z0-9][a-z0-9_-]*$" patternDescription:"a stack name"`
}

func (s *Server) kvRoutes(to router) {
	const stack = "/v1/stacks/{stack}"
	add(to, reading("list-keyspaces", "/v1/keyspaces", "List each stack's usage of the key-value store"), s.listKeyspaces)
	add(to, reading("list-keys", stack+"/keys", "List keys and their locks, without values"), s.listKeys)
	add(to, reading("get-key", stack+"/keys/value", "Get a key with its value"), s.getKey)
	add(to, reading("export-keys", stack+"/keys/export", "Get keys and values in the format of consul kv export"), s.exportKeys)
	put := acting("put-keys", stack+"/keys", "Write keys")
	put.MaxBodyBytes, put.BodyReadTimeout = maxPutKeysBody, treeTimeout
	add(to, put, s.putKeys)
	add(to, acting("remove-keys", stack+"/keys/remove", "Delete a key, or all keys with a prefix"), s.removeKeys)
	add(to, reading("list-kv-sessions", stack+"/sessions", "List the sessions of the key-value store"), s.listKVSessions)
	add(to, acting("end-kv-session", stack+"/sessions/{session}/end", "End a session and release its locks"), s.endKVSession)
}

// keyspaces lists the keyspaces that the caller may see. Keys without a stack belong to no source, even
// if a preview has taken their name.
func (s *Server) keyspaces(ctx context.Context) []Keyspace {
	if s.KV == nil {
		return nil
	}
	caller, view := access.CallerOf(ctx), s.View()
	return slices.DeleteFunc(s.KV.Usage(), func(k Keyspace) bool {
		record, _ := view.Stack(swarm.StackName(k.Stack))
		return caller.Source != "" && (!k.Deployed || !caller.Sees(record.Of()))
	})
}

// keyspace returns a keyspace if the caller may use it. With create, a cluster-wide caller can also
// name a stack that does not exist yet.
func (s *Server) keyspace(ctx context.Context, in KeyspaceParam, create bool) (keyspace *kv.Keyspace, err error) {
	stack := swarm.StackName(in.Stack)
	if err := s.checkStackScope(ctx, stack); err != nil {
		return nil, err
	}
	if s.KV == nil {
		return nil, Fail(http.StatusNotImplemented, "this manager has no key-value store", "")
	}
	switch keyspace = s.KV.Keyspace(stack); {
	case access.CallerOf(ctx).Source != "" && !keyspace.Orphan.IsZero():
		err = Fail(http.StatusForbidden, "the keys of "+in.Stack+" belong to a stack that is not deployed", "use a token created without --source or --env")
	case !create && keyspace.Index == 0:
		_, err = s.stack(ctx, in.Stack)
	}
	return keyspace, err
}

func (s *Server) listKeyspaces(ctx context.Context, _ *none) (*body[[]Keyspace], error) {
	return answer(append([]Keyspace{}, s.keyspaces(ctx)...))
}

func kvSessionOf(session *kv.Session) *KVSession {
	if session == nil {
		return nil
	}
	shown := &KVSession{ID: session.ID, Name: session.Name, Task: string(session.Task), Node: session.Node}
	if session.TTL > 0 {
		shown.TTL = session.TTL.String()
	}
	return shown
}

func (s *Server) listKVSessions(ctx context.Context, in *KeyspaceParam) (*body[[]KVSession], error) {
	keyspace, err := s.keyspace(ctx, *in, false)
	if err != nil {
		return nil, err
	}
	locks := map[string][]string{}
	for entry := range keyspace.Entries("") {
		if entry.Session != "" {
			locks[entry.Session] = append(locks[entry.Session], entry.Key)
		}
	}
	sessions := []KVSession{}
	for session := range keyspace.Sessions() {
		shown := kvSessionOf(session)
		shown.Locks = locks[session.ID]
		sessions = append(sessions, *shown)
	}
	return answer(sessions)
}

func (s *Server) endKVSession(ctx context.Context, in *struct {
	KeyspaceParam
	Session string `path:"session" maxLength:"64"`
}) (*body[Done], error) {
	keyspace, err := s.keyspace(ctx, in.KeyspaceParam, false)
	if err != nil {
		return nil, err
	}
	session := keyspace.Session(in.Session)
	if session == nil {
		return nil, NotFound(fmt.Sprintf("stack %s has no session %q", in.Stack, in.Session), "run `gitswarm kv session ls "+in.Stack+"` to list its sessions")
	}
	if err := s.writeKV(ctx, kv.Request{Method: kv.DestroySession, Keyspace: keyspace.Stack, Session: kv.Session{ID: session.ID}}); err != nil {
		return nil, err
	}
	s.auditKV(ctx, "end-kv-session", keyspace, "session="+session.ID)
	done := Done{Text: "ended session " + session.ID}
	if session.LockDelay > 0 {
		done.Text += "; its locks can be acquired again in " + session.LockDelay.Round(time.Millisecond).String()
	}
	return answer(done)
}

// writeKV executes a write and converts its failure to an API error.
func (s *Server) writeKV(ctx context.Context, request kv.Request) error {
	response, err := s.KV.Do(ctx, request)
	if err == nil && len(response.Failed) > 0 {
		err = response.Failed[0]
	}
	return kvFailure(err)
}

func kvFailure(err error) error {
	failed, ok := errors.AsType[*kv.Error](err)
	if !ok {
		return err
	}
	switch failed.Code {
	case kv.Invalid:
		return Invalid(failed.Message, "")
	case kv.TooLarge:
		return Fail(http.StatusRequestEntityTooLarge, failed.Message, "")
	case kv.NotLeader:
		return Unavailable(failed.Message, "try again in a second: a leader is being elected")
	case kv.Unavailable:
		return Unavailable(failed.Message, "")
	case kv.Uncertain:
		return Fail(http.StatusBadGateway, failed.Message, "check the result with `gitswarm kv ls`")
	}
	return Conflict(failed.Message, "")
}

// auditKV records access to a keyspace. Viewers can read events, so details must not contain a value.
func (s *Server) auditKV(ctx context.Context, operation string, keyspace *kv.Keyspace, details ...string) {
	s.audit(ctx, operation, swarm.NewServiceID(keyspace.Stack, ""), details...)
}
