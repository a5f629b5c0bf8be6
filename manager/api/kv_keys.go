package api

import (
	"bufio"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/gitswarm/gitswarm/internal/kv"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

const maxPutKeysBody = 16 << 20

func kvKeyOf(keyspace *kv.Keyspace, entry *kv.Entry) KVKey {
	return KVKey{
		Key: entry.Key, Size: len(entry.Value), Flags: entry.Flags, ModifyIndex: entry.ModifyIndex,
		Lock: kvSessionOf(keyspace.Session(entry.Session)),
	}
}

func (s *Server) listKeys(ctx context.Context, in *struct {
	KeyspaceParam
	Prefix string `query:"prefix" maxLength:"2048"`
	After  string `query:"after" maxLength:"2048" doc:"last key of the previous page"`
	Locked bool   `query:"locked" doc:"list only locked keys"`
	Limit  int    `query:"limit" minimum:"1" maximum:"10000" default:"10000"`
}) (*body[KVKeys], error) {
	keyspace, err := s.keyspace(ctx, in.KeyspaceParam, false)
	if err != nil {
		return nil, err
	}
	limits := status.KeyspaceLimits(s.cluster().Settings.KV.WithDefaults())
	page := KVKeys{Keys: []KVKey{}, Usage: Keyspace{Stack: in.Stack, Deployed: keyspace.Index == 0, Limits: limits}}
	all := s.KV.Usage()
	if at := slices.IndexFunc(all, func(k Keyspace) bool { return k.Stack == in.Stack }); at >= 0 {
		page.Usage = all[at]
	}
	for entry := range keyspace.Entries(in.Prefix) {
		if entry.Key <= in.After || in.Locked && entry.Session == "" {
			continue
		}
		if page.Total++; page.Total <= in.Limit {
			page.Keys = append(page.Keys, kvKeyOf(keyspace, entry))
		}
		if entry.Session != "" {
			page.Locked++
		}
	}
	return answer(page)
}

func noKey(stack, key string) error {
	return NotFound(fmt.Sprintf("stack %s has no key %q", stack, key), "run `gitswarm kv ls "+stack+"` to list its keys")
}

// valueResponse keeps a value out of a browser's disk cache.
type valueResponse struct {
	CacheControl string `header:"Cache-Control"`
	Body         KVValue
}

func (s *Server) getKey(ctx context.Context, in *struct {
	KeyspaceParam
	Key string `query:"key" maxLength:"2048" required:"true"`
}) (*valueResponse, error) {
	keyspace, err := s.keyspace(ctx, in.KeyspaceParam, false)
	if err != nil {
		return nil, err
	}
	entry := keyspace.Get(in.Key)
	if entry == nil {
		return nil, noKey(in.Stack, in.Key)
	}
	s.auditKV(ctx, "get-key", keyspace, "key="+in.Key)
	return &valueResponse{"no-store", KVValue{KVKey: kvKeyOf(keyspace, entry), Value: append([]byte{}, entry.Value...)}}, nil
}

// exportKeys streams one version of a keyspace, however long the client takes to read it.
func (s *Server) exportKeys(ctx context.Context, in *struct {
	KeyspaceParam
	Prefix string `query:"prefix" maxLength:"2048"`
}) (*huma.StreamResponse, error) {
	keyspace, err := s.keyspace(ctx, in.KeyspaceParam, false)
	if err != nil {
		return nil, err
	}
	s.auditKV(ctx, "export-keys", keyspace, prefixDetail(in.Prefix))
	return &huma.StreamResponse{Body: func(response huma.Context) {
		response.SetHeader("Content-Type", "application/json")
		response.SetHeader("Cache-Control", "no-store")
		_ = writeExport(response.BodyWriter(), keyspace, in.Prefix) // fails only if the client has disconnected
	}}, nil
}

// prefixDetail names the keys with a prefix in an audit event.
func prefixDetail(prefix string) string {
	if prefix == "" {
		return "all"
	}
	return "prefix=" + prefix
}

func writeExport(to io.Writer, keyspace *kv.Keyspace, prefix string) error {
	w, separator, end := bufio.NewWriterSize(to, 64<<10), "[", "[]\n"
	for entry := range keyspace.Entries(prefix) {
		key, _ := json.Marshal(entry.Key) // cannot fail for a string
		if _, err := fmt.Fprintf(w, "%s\n\t{\n\t\t\"key\": %s,\n\t\t\"flags\": %d,\n\t\t\"value\": \"%s\"\n\t}",
			separator, key, entry.Flags, base64.StdEncoding.EncodeToString(entry.Value)); err != nil {
			return err
		}
		separator, end = ",", "\n]\n"
	}
	_, _ = w.WriteString(end) // Flush returns the error
	return w.Flush()
}

func (s *Server) putKeys(ctx context.Context, in *struct {
	KeyspaceParam
	Body PutKeysRequest
}) (*body[Done], error) {
	keyspace, err := s.keyspace(ctx, in.KeyspaceParam, true)
	if err != nil {
		return nil, err
	}
	requests, err := transactionsOf(in.Body, keyspace.Stack)
	if err != nil {
		return nil, err
	}
	written := 0
	for _, request := range requests {
		if err = s.writeKV(ctx, request); err != nil {
			break
		}
		written += len(request.Ops)
	}

	done := Done{Text: fmt.Sprintf("wrote %d keys to %s", written, in.Stack)}
	if first := in.Body.Keys[0].Key; written == 1 {
		done.Text = fmt.Sprintf("wrote %q to %s", first, in.Stack)
		s.auditKV(ctx, "put-keys", keyspace, "key="+first)
	} else if written > 1 {
		s.auditKV(ctx, "put-keys", keyspace, fmt.Sprint("keys=", written), "first="+first)
	}
	if err != nil {
		return nil, err
	}
	if orphan := s.KV.Keyspace(keyspace.Stack).Orphan; !orphan.IsZero() {
		done.Warnings = []string{fmt.Sprintf("there is no stack %s; its keys are deleted on %s unless it is deployed by then",
			in.Stack, orphan.Add(swarm.VolumeKept).Format(time.DateOnly))}
	}
	return answer(done)
}

// transactionsOf splits the request into valid transactions.
func transactionsOf(r PutKeysRequest, stack swarm.StackName) (requests []kv.Request, _ error) {
	if r.CAS != nil && len(r.Keys) > 1 {
		return nil, Invalid("cas applies to a single key", "send one request for each key")
	}
	size := 0
	for _, pair := range r.Keys {
		op := kv.Op{Verb: kv.OpSet, Key: pair.Key, Flags: pair.Flags, Value: pair.Value}
		if r.CAS != nil {
			op.Verb, op.Index = kv.OpCAS, *r.CAS
		}
		if size += len(op.Value); requests == nil || size > swarm.MaxKVValueSize || len(requests[len(requests)-1].Ops) == kv.MaxOps {
			requests, size = append(requests, kv.Request{Method: kv.Txn, Keyspace: stack}), len(op.Value)
		}
		last := &requests[len(requests)-1]
		last.Ops = append(last.Ops, op)
	}
	for _, request := range requests {
		if err := request.Validate(); err != nil {
			return nil, kvFailure(err)
		}
	}
	return requests, nil
}

func (s *Server) removeKeys(ctx context.Context, in *struct {
	KeyspaceParam
	Body RemoveKeysRequest
}) (*body[Done], error) {
	keyspace, err := s.keyspace(ctx, in.KeyspaceParam, false)
	if err != nil {
		return nil, err
	}
	op := kv.Op{Verb: kv.OpDelete, Key: in.Body.Key}
	detail, text := "key="+op.Key, fmt.Sprintf("deleted %q from %s", op.Key, in.Stack)
	switch {
	case in.Body.Recurse && op.Key == "":
		op.Verb, detail, text = kv.OpDeleteTree, prefixDetail(""), "deleted all keys of "+in.Stack
	case in.Body.Recurse:
		op.Verb, detail, text = kv.OpDeleteTree, prefixDetail(op.Key), fmt.Sprintf("deleted the keys of %s that begin with %q", in.Stack, op.Key)
	case keyspace.Get(op.Key) == nil:
		return nil, noKey(in.Stack, op.Key)
	}
	if err := s.writeKV(ctx, kv.Request{Method: kv.Txn, Keyspace: keyspace.Stack, Ops: []kv.Op{op}}); err != nil {
		return nil, err
	}
	s.auditKV(ctx, "remove-keys", keyspace, detail)
	return answer(Done{Text: text})
}
