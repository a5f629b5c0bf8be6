package consul

import (
	"net/http"
	"strings"

	"github.com/gitswarm/gitswarm/internal/kv"
	"github.com/gitswarm/gitswarm/swarm"
)

// pair is a key in a response.
type pair struct {
	LockIndex   uint64
	Key         string
	Flags       uint64
	Value       []byte // null if it is empty
	Session     string `json:",omitempty"`
	CreateIndex uint64
	ModifyIndex uint64
}

func toPair(e *kv.Entry) pair {
	return pair{e.LockIndex, e.Key, e.Flags, e.Value, e.Session, e.CreateIndex, e.ModifyIndex}
}

// key returns the key in the URL. Some clients join "/v1/kv/" with a key that has a leading slash.
func (x *exchange) key() string { return strings.TrimLeft(x.argument, "/") }

func (x *exchange) getKey() error {
	r := kv.Request{Method: kv.Get, Key: x.key()}
	switch {
	case x.query.Has("keys"):
		r.Method, r.Separator = kv.ListKeys, x.query.Get("separator")
	case x.query.Has("recurse"):
		r.Method = kv.List
	case r.Key == "":
		return kv.Errorf(kv.Invalid, "Missing key name")
	}
	response, err := x.read(r)
	switch {
	case err != nil:
		return err
	case r.Method == kv.ListKeys && (len(response.Keys) > 0 || r.Key == ""):
		return x.json(http.StatusOK, append([]string{}, response.Keys...))
	case len(response.Entries) == 0:
		x.head.Status = http.StatusNotFound
	case r.Method == kv.Get && x.query.Has("raw"):
		x.head.Fields.Add("X-Content-Type-Options", "nosniff")
		x.head.Fields.Add("Content-Security-Policy", "sandbox")
		x.write(http.StatusOK, "text/plain", response.Entries[0].Value)
	default:
		return x.json(http.StatusOK, mapSlice(response.Entries, toPair))
	}
	return nil
}

func (x *exchange) putKey() (err error) {
	op := kv.Op{Verb: kv.OpSet, Key: x.key()}
	if op.Value, err = x.body(swarm.MaxKVValueSize); err != nil {
		return err
	}
	if op.Flags, err = x.number("flags"); err != nil {
		return err
	}
	if op.Index, err = x.number("cas"); err != nil {
		return err
	}
	for _, mode := range []struct {
		parameter string
		verb      kv.Verb
	}{{"cas", kv.OpCAS}, {"acquire", kv.OpLock}, {"release", kv.OpUnlock}} {
		if !x.query.Has(mode.parameter) {
			continue
		}
		if op.Verb != kv.OpSet {
			return kv.Errorf(kv.Invalid, "Conflicting flags: use only one of cas, acquire and release")
		}
		op.Verb, op.Session = mode.verb, x.query.Get("acquire")+x.query.Get("release")
	}
	return x.writeKey(op)
}

func (x *exchange) deleteKey() (err error) {
	op := kv.Op{Verb: kv.OpDelete, Key: x.key()}
	if op.Index, err = x.number("cas"); err != nil {
		return err
	}
	switch cas, recurse := x.query.Has("cas"), x.query.Has("recurse"); {
	case cas && recurse:
		return kv.Errorf(kv.Invalid, "Conflicting flags: use only one of cas and recurse")
	case cas:
		op.Verb = kv.OpDeleteCAS
	case recurse:
		op.Verb = kv.OpDeleteTree
	}
	return x.writeKey(op)
}

// writeKey executes one operation, and responds with whether its condition held.
func (x *exchange) writeKey(op kv.Op) error {
	response, err := x.do(kv.Request{Method: kv.Txn, Ops: []kv.Op{op}})
	if err != nil {
		return err
	}
	if len(response.Failed) > 0 && response.Failed[0].Code != kv.Conflict {
		return response.Failed[0]
	}
	return x.json(http.StatusOK, len(response.Failed) == 0)
}

type txnResult struct{ KV pair }

type txnError struct {
	OpIndex int
	What    string
}

func (x *exchange) txn() (err error) {
	var body []struct{ KV *kv.Op }
	if err := x.decode(&body); err != nil {
		return err
	}
	r := kv.Request{Method: kv.Txn}
	for i, op := range body {
		if op.KV == nil {
			return kv.Errorf(kv.Invalid, "operation %d: gitswarm supports only KV operations in transactions", i)
		}
		op.KV.Key = strings.TrimLeft(op.KV.Key, "/")
		r.Ops = append(r.Ops, *op.KV)
	}
	send := x.read
	if r.Writes() {
		send = x.do
	}
	response, err := send(r)
	if err != nil {
		return err
	}

	var result struct {
		Results []txnResult
		Errors  []txnError
	}
	if len(response.Failed) > 0 {
		result.Errors = mapSlice(response.Failed, func(e *kv.Error) txnError { return txnError{e.Op, e.Message} })
		return x.json(http.StatusConflict, result)
	}
	result.Results = mapSlice(response.Entries, func(e *kv.Entry) txnResult { return txnResult{toPair(e)} })
	return x.json(http.StatusOK, result)
}
