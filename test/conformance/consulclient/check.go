package main

import (
	"fmt"
	"log"
	"net"
	"reflect"
	"slices"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/hashicorp/consul/api/watch"
)

func check(client *api.Client, service string, replicas int) {
	checkKV(client.KV())
	checkTxn(client)
	checkSessions(client)
	checkLock(client)
	checkSemaphore(client)
	checkWatches(client.KV(), service, replicas)
	checkCatalog(client, service, replicas)
	fmt.Println("all checks passed")
}

func equal[T any](what string, got, want T) {
	if !reflect.DeepEqual(got, want) {
		log.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

func receive[T any](what string, from <-chan T) T {
	select {
	case v := <-from:
		return v
	case <-time.After(time.Minute):
		panic("timed out: " + what)
	}
}

func checkKV(kv *api.KV) {
	binary := []byte{0, 0xff, '\n'}
	for _, key := range []string{"kv/a", "kv/dir/b", "kv/dir/ü ?#%"} {
		must(kv.Put(&api.KVPair{Key: key, Value: binary, Flags: 1<<64 - 1}, nil))
	}
	pair, meta, err := kv.Get("kv/a", &api.QueryOptions{RequireConsistent: true})
	equal("value", must(pair, err).Value, binary)
	equal("flags", pair.Flags, 1<<64-1)
	equal("index", meta.LastIndex, pair.ModifyIndex)
	equal("known leader", meta.KnownLeader, true)
	equal("missing key", result(kv.Get("kv/none", &api.QueryOptions{AllowStale: true})), nil)
	equal("keys", result(kv.Keys("kv/", "/", nil)), []string{"kv/a", "kv/dir/"})
	equal("escaped key", result(kv.List("kv/dir/", nil))[1].Key, "kv/dir/ü ?#%")
	equal("blocking query that times out", result(kv.Get("kv/a", &api.QueryOptions{WaitIndex: meta.LastIndex, WaitTime: time.Millisecond})), pair)

	equal("CAS", result(kv.CAS(pair, nil)), true)
	equal("outdated CAS", result(kv.CAS(pair, nil)), false)
	equal("outdated DeleteCAS", result(kv.DeleteCAS(pair, nil)), false)
	equal("DeleteCAS", result(kv.DeleteCAS(result(kv.Get("kv/a", nil)), nil)), true)
	must(kv.DeleteTree("kv/dir/", nil))
	equal("keys after deletion", len(result(kv.List("kv/", nil))), 0)
}

func checkTxn(client *api.Client) {
	set := func(value string) *api.TxnOp {
		return &api.TxnOp{KV: &api.KVTxnOp{Verb: api.KVSet, Key: "txn", Value: []byte(value)}}
	}
	ok, response, _, err := client.Txn().Txn(api.TxnOps{set("1"), {KV: &api.KVTxnOp{Verb: api.KVGet, Key: "txn"}}}, nil)
	equal("transaction", must(ok, err), true)
	equal("read in a transaction", string(response.Results[1].KV.Value), "1")
	ok, response, _, err = client.Txn().Txn(api.TxnOps{set("2"), {KV: &api.KVTxnOp{Verb: api.KVCheckNotExists, Key: "txn"}}}, nil)
	equal("failing transaction", must(ok, err), false)
	equal("failing operation", response.Errors[0].OpIndex, 1)
	equal("value after the rollback", string(result(client.KV().Get("txn", nil)).Value), "1")
}

func checkSessions(client *api.Client) {
	sessions := client.Session()
	id := result(sessions.CreateNoChecks(&api.SessionEntry{Name: "check", TTL: "1m", Behavior: api.SessionBehaviorDelete}, nil))
	equal("acquire", result(client.KV().Acquire(&api.KVPair{Key: "ephemeral", Session: id}, nil)), true)
	equal("renewed session", result(sessions.Renew(id, nil)).Name, "check")
	equal("session's node", result(sessions.Info(id, nil)).Node, must(client.Agent().NodeName()))
	must(sessions.Destroy(id, nil))
	equal("destroyed session", result(sessions.Renew(id, nil)), nil)
	equal("key of a destroyed session", result(client.KV().Get("ephemeral", nil)), nil)
}

func checkLock(client *api.Client) {
	first, second := must(client.LockKey("lock")), must(client.LockKey("lock"))
	lost := must(first.Lock(nil))
	impatient := must(client.LockOpts(&api.LockOptions{Key: "lock", LockTryOnce: true, LockWaitTime: 100 * time.Millisecond}))
	equal("locking a held lock", must(impatient.Lock(nil)), nil)
	acquired := make(chan (<-chan struct{}))
	go func() { acquired <- must(second.Lock(nil)) }()
	equal("unlock", first.Unlock(), nil)
	receive("the first holder sees the release", lost)
	lost = receive("the waiting client gets the lock", acquired)
	must(client.Session().Destroy(result(client.KV().Get("lock", nil)).Session, nil))
	receive("the holder sees the end of its session", lost)
}

func checkSemaphore(client *api.Client) {
	first, second, third := must(client.SemaphorePrefix("slots", 2)), must(client.SemaphorePrefix("slots", 2)), must(client.SemaphorePrefix("slots", 2))
	must(first.Acquire(nil))
	must(second.Acquire(nil))
	impatient := must(client.SemaphoreOpts(&api.SemaphoreOptions{Prefix: "slots", Limit: 2, SemaphoreTryOnce: true, SemaphoreWaitTime: 100 * time.Millisecond}))
	equal("acquiring a full semaphore", must(impatient.Acquire(nil)), nil)
	acquired := make(chan (<-chan struct{}))
	go func() { acquired <- must(third.Acquire(nil)) }()
	equal("release", first.Release(), nil)
	receive("the waiting client gets the slot", acquired)
}

// startWatch runs a watch plan, and returns a function that waits for its next result.
func startWatch[T any](parameters map[string]any) (next func() T) {
	what, results := fmt.Sprint("watch ", parameters), make(chan T)
	plan := must(watch.Parse(parameters))
	plan.Handler = func(_ uint64, v any) {
		typed, _ := v.(T) // nil for a missing key
		results <- typed
	}
	go func() { log.Fatal(plan.Run("consul:8500")) }()
	return func() T { return receive(what, results) }
}

func checkWatches(kv *api.KV, service string, replicas int) {
	key := startWatch[*api.KVPair](map[string]any{"type": "key", "key": "watched/a"})
	prefix := startWatch[api.KVPairs](map[string]any{"type": "keyprefix", "prefix": "watched/"})
	equal("watched key at first", key(), nil)
	equal("watched prefix at first", len(prefix()), 0)
	for _, value := range []string{"1", "2"} {
		must(kv.Put(&api.KVPair{Key: "watched/a", Value: []byte(value)}, nil))
		equal("watched key", string(key().Value), value)
		equal("watched prefix", string(prefix()[0].Value), value)
	}
	must(kv.Delete("watched/a", nil))
	equal("watched key after deletion", key(), nil)
	equal("watched prefix after deletion", len(prefix()), 0)

	instances := startWatch[[]*api.ServiceEntry](map[string]any{"type": "service", "service": service, "passingonly": true})
	equal("watched service", len(instances()), replicas)
	fmt.Println("waiting for another replica")
	for len(instances()) != replicas+1 {
		fmt.Println("the service changed")
	}
}

func checkCatalog(client *api.Client, service string, replicas int) {
	equal("leader is a peer", slices.Contains(must(client.Status().Peers()), must(client.Status().Leader())), true)
	equal("datacenters", must(client.Catalog().Datacenters()), []string{"dc1"})
	_, listed := result(client.Catalog().Services(nil))[service]
	equal("service is listed", listed, true)
	equal("instances", len(result(client.Catalog().Service(service, "", nil))), replicas+1)
	nodes := result(client.Catalog().Nodes(nil))
	for _, entry := range result(client.Health().Service(service, "", true, nil)) {
		equal("health", entry.Checks.AggregatedStatus(), api.HealthPassing)
		equal("node is listed", slices.ContainsFunc(nodes, func(n *api.Node) bool { return n.Node == entry.Node.Node }), true)
		equal("node has the instance", result(client.Catalog().Node(entry.Node.Node, nil)).Services[entry.Service.ID].Address, entry.Service.Address)
		_ = must(net.DialTimeout("tcp", net.JoinHostPort(entry.Service.Address, fmt.Sprint(entry.Service.Port)), time.Minute)).Close()
	}
}
