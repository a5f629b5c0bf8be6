// Command load is the client of the key-value benchmark. It talks to gitswarm with Consul's Go client
// and to etcd with etcd's, and prints one number.
//
//	load consul|etcd write WORKERS DURATION   writes per second
//	load consul|etcd ping KEY COUNT           writes the time COUNT times
//	load consul|etcd watch KEY COUNT          median milliseconds until those writes were seen
//	load idle                                 keeps a container running
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	consul "github.com/hashicorp/consul/api"
	etcd "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
)

const (
	keys         = 1000
	valueSize    = 256
	pingInterval = 10 * time.Millisecond
	warmUpPings  = 100 // give the watcher time to start
)

type store interface {
	put(ctx context.Context, key, value string) error
	// watch calls seen with each new value of a key until it returns false.
	watch(ctx context.Context, key string, seen func(value string) bool) error
}

func main() {
	if len(os.Args) == 2 && os.Args[1] == "idle" {
		time.Sleep(24 * time.Hour)
	}
	if len(os.Args) != 5 {
		log.Fatal("usage: load consul|etcd write|ping|watch ARG ARG")
	}
	if err := run(os.Args[1], os.Args[2], os.Args[3], os.Args[4]); err != nil {
		log.Fatal(err)
	}
}

func run(product, mode, first, second string) error {
	s, err := connect(product)
	if err != nil {
		return err
	}
	if mode == "write" {
		workers, err1 := strconv.Atoi(first)
		duration, err2 := time.ParseDuration(second)
		if err := errors.Join(err1, err2); err != nil {
			return err
		}
		return write(s, workers, duration)
	}
	count, err := strconv.Atoi(second)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if mode == "ping" {
		return ping(ctx, s, first, count)
	}
	return watch(ctx, s, first, count)
}

func write(s store, workers int, duration time.Duration) error {
	var done atomic.Int64
	start := time.Now()
	group, ctx := errgroup.WithContext(context.Background())
	for range workers {
		group.Go(func() error {
			for time.Since(start) < duration {
				value := fmt.Sprintf("%0*d", valueSize, rand.Uint64())
				if err := s.put(ctx, fmt.Sprint("load/", rand.N(keys)), value); err != nil {
					return err
				}
				done.Add(1)
			}
			return nil
		})
	}
	err := group.Wait()
	fmt.Println(float64(done.Load()) / time.Since(start).Seconds())
	return err
}

// ping writes "REMAINING NANOSECONDS". All hosts of the benchmark share one clock.
func ping(ctx context.Context, s store, key string, count int) error {
	for remaining := count + warmUpPings - 1; remaining >= 0; remaining-- {
		time.Sleep(pingInterval)
		if err := s.put(ctx, key, fmt.Sprint(remaining, time.Now().UnixNano())); err != nil {
			return err
		}
	}
	fmt.Println(count)
	return nil
}

func watch(ctx context.Context, s store, key string, count int) error {
	var latencies []time.Duration
	err := s.watch(ctx, key, func(value string) bool {
		now := time.Now()
		var remaining, sent int64
		if _, err := fmt.Sscan(value, &remaining, &sent); err == nil && remaining < int64(count) {
			latencies = append(latencies, now.Sub(time.Unix(0, sent)))
		}
		return remaining > 0
	})
	if err != nil || len(latencies) < count/2 {
		return errors.Join(err, fmt.Errorf("saw %d of %d writes", len(latencies), count))
	}
	slices.Sort(latencies)
	fmt.Println(latencies[len(latencies)/2].Seconds() * 1000)
	return nil
}

func connect(product string) (store, error) {
	if product == "etcd" {
		client, err := etcd.New(etcd.Config{Endpoints: []string{"127.0.0.1:2379"}})
		return etcdStore{client}, err
	}
	client, err := consul.NewClient(&consul.Config{Address: "consul:8500", Transport: &http.Transport{MaxIdleConnsPerHost: 256}})
	if err != nil {
		return nil, err
	}
	return consulStore{client.KV()}, nil
}

type consulStore struct{ kv *consul.KV }

func (s consulStore) put(ctx context.Context, key, value string) error {
	_, err := s.kv.Put(&consul.KVPair{Key: key, Value: []byte(value)}, new(consul.WriteOptions).WithContext(ctx))
	return err
}

func (s consulStore) watch(ctx context.Context, key string, seen func(string) bool) error {
	for index := uint64(0); ; {
		pair, meta, err := s.kv.Get(key, (&consul.QueryOptions{WaitIndex: index}).WithContext(ctx))
		if err != nil || pair != nil && !seen(string(pair.Value)) {
			return err
		}
		index = meta.LastIndex
	}
}

type etcdStore struct{ client *etcd.Client }

func (s etcdStore) put(ctx context.Context, key, value string) error {
	_, err := s.client.Put(ctx, key, value)
	return err
}

func (s etcdStore) watch(ctx context.Context, key string, seen func(string) bool) error {
	for response := range s.client.Watch(ctx, key) {
		for _, event := range response.Events {
			if !seen(string(event.Kv.Value)) {
				return nil
			}
		}
	}
	return ctx.Err()
}
