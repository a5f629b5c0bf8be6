// Command benchkv pairs the key-value store of three managers with a three-node etcd on the same hosts.
// It also measures how much a stack that writes at its limit slows another stack's rollout.
//
// It prints a table in Markdown and judges no figure. It needs root, and runs from the repository's root.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"runtime"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
	"github.com/gitswarm/gitswarm/internal/testutil/narrator"
	"github.com/gitswarm/gitswarm/internal/testutil/stats"
)

const (
	nodes         = 3
	writeDuration = "3s"
	pings         = "100"
	rolloutPairs  = 3 // per round, because a rollout varies more than the other measurements
)

func main() {
	rounds := flag.Int("rounds", 5, "rounds of each measurement")
	binary := flag.String("binary", "", "absolute path of the gitswarm binary to measure (default: build it)")
	only := flag.String("only", "", "measure only the rows that contain this text")
	flag.Parse()
	narrator.Main("benchkv", func(ctx context.Context, out io.Writer) error { return run(ctx, out, *binary, *only, *rounds) })
}

func run(ctx context.Context, out io.Writer, binary, only string, rounds int) (err error) {
	l, err := lab.NewWithBinary(ctx, io.Discard, binary)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	s := new(site)
	if s.Cluster, err = l.NewCluster(nodes); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	if err := s.start(ctx, l.Dir); err != nil {
		return err
	}

	fmt.Fprintf(out, "%d nodes on %d cores, load %s at the start\n\n", nodes, runtime.NumCPU(), stats.Load())
	fmt.Fprintln(out, "| what | gitswarm | reference | ratio | goal |\n|---|---|---|---|---|")
	if strings.Contains("rollout", only) {
		if err := s.compareRollouts(ctx, out, rounds*rolloutPairs); err != nil {
			return err
		}
	}
	if err := s.startEtcd(ctx); err != nil {
		return err
	}
	if _, err := lab.Typed(ctx)(s.Hosts[0], "cluster", "set", "--kv-write-rate", "1000000"); err != nil {
		return err
	}
	for _, m := range []struct {
		what, unit, goal string
		measure          func(context.Context, client) (float64, error)
	}{
		{"writes, 32 clients per node; etcd", "/s", "≥ 1", throughput(32)},
		{"writes, 1 client per node; etcd", "/s", "≥ 1", throughput(1)},
		{"write to watcher on another node; etcd", "ms", "≤ 1.5", watchLatency},
	} {
		if !strings.Contains(m.what, only) {
			continue
		}
		ours, theirs, err := paired(rounds, func(first bool) (float64, error) {
			if first {
				return m.measure(ctx, s.inContainer)
			}
			return m.measure(ctx, s.besideEtcd)
		})
		if err != nil {
			return fmt.Errorf("%s: %w", m.what, err)
		}
		fmt.Fprintln(out, stats.Row(m.what, ours.Text(m.unit), theirs.Text(m.unit), stats.Ratio(ours, theirs), m.goal))
	}
	return nil
}

// paired measures both sides in each round, and alternates which goes first.
func paired(rounds int, measure func(first bool) (float64, error)) (first, second stats.Samples, _ error) {
	for round := range rounds {
		for _, isFirst := range []bool{round%2 == 0, round%2 != 0} {
			value, err := measure(isFirst)
			if err != nil {
				return nil, nil, err
			}
			if isFirst {
				first = append(first, value)
			} else {
				second = append(second, value)
			}
		}
	}
	return first, second, nil
}

// throughput returns a measurement of the writes per second of all nodes together.
func throughput(workers int) func(context.Context, client) (float64, error) {
	return func(ctx context.Context, load client) (total float64, _ error) {
		var rates [nodes]float64
		group, ctx := errgroup.WithContext(ctx)
		for node := range nodes {
			group.Go(func() (err error) {
				rates[node], err = load(ctx, node, "write", strconv.Itoa(workers), writeDuration)
				return err
			})
		}
		err := group.Wait()
		for _, rate := range rates {
			total += rate
		}
		return total, err
	}
}

// watchLatency averages over all nodes as the writer, so it does not matter which of them leads.
func watchLatency(ctx context.Context, load client) (mean float64, _ error) {
	for node := range nodes {
		key := fmt.Sprint("ping/", time.Now().UnixNano())
		group, ctx := errgroup.WithContext(ctx)
		group.Go(func() error {
			_, err := load(ctx, node, "ping", key, pings)
			return err
		})
		latency, err := load(ctx, (node+1)%nodes, "watch", key, pings)
		if err := errors.Join(err, group.Wait()); err != nil {
			return 0, err
		}
		mean += latency / nodes
	}
	return mean, nil
}
