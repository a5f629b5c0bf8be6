// Consulclient uses the key-value store through Consul's own Go client, with its default
// configuration. The end-to-end tests run it in containers.
//
//	consulclient check SERVICE REPLICAS  tests each part of the client, and exits 1 at the first failure
//	consulclient changes PREFIX COUNT    prints "done" after that many changes
//	consulclient lock KEY [TTL]          prints "acquired" and "lost"
//	consulclient write KEY               prints "writing", and then each error
//
// The last two run until standard input is closed.
package main

import (
	"fmt"
	"io"
	"log"
	"os"
	"strconv"
	"time"

	"github.com/hashicorp/consul/api"
)

func main() {
	log.SetFlags(0)
	client := must(api.NewClient(api.DefaultConfig()))
	switch command, args := os.Args[1], os.Args[2:]; command {
	case "check":
		check(client, args[0], must(strconv.Atoi(args[1])))
		return
	case "changes":
		waitForChanges(client.KV(), args[0], must(strconv.Atoi(args[1])))
		return
	case "lock":
		go holdLock(client, args[0], args[1:])
	case "write":
		go write(client.KV(), args[0])
	default:
		log.Fatalf("unknown command %q", command)
	}
	_, _ = io.Copy(io.Discard, os.Stdin)
}

func waitForChanges(kv *api.KV, prefix string, count int) {
	for options := new(api.QueryOptions); count > 0; {
		if _, meta, err := kv.List(prefix, options); err != nil {
			fmt.Println(err)
			time.Sleep(100 * time.Millisecond)
		} else if meta.LastIndex > options.WaitIndex {
			options.WaitIndex = meta.LastIndex
			count--
		}
	}
	fmt.Println("done")
}

// holdLock uses the default options, with which a single failed request loses the lock. With a TTL,
// it also does without the lock delay, which would hide a holder that learns of its loss too late.
func holdLock(client *api.Client, key string, ttl []string) {
	options := &api.LockOptions{Key: key, SessionName: key}
	if len(ttl) > 0 {
		options.SessionTTL, options.LockDelay = ttl[0], time.Millisecond
	}
	lost, err := must(client.LockOpts(options)).Lock(nil)
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println("acquired")
	<-lost
	fmt.Println("lost")
}

// write updates a key with CAS, which fails if a request is executed twice.
func write(kv *api.KV, key string) {
	must(kv.Put(&api.KVPair{Key: key}, nil))
	fmt.Println("writing")
	for range time.Tick(50 * time.Millisecond) {
		pair, _, err := kv.Get(key, &api.QueryOptions{RequireConsistent: true})
		swapped := false
		if pair != nil {
			swapped, _, err = kv.CAS(pair, nil)
		}
		if !swapped {
			fmt.Println("write failed:", err)
		}
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		log.Panic(err) // the stack shows which call failed
	}
	return v
}

// result is must for the calls that also return metadata.
func result[T, Meta any](v T, _ Meta, err error) T { return must(v, err) }
