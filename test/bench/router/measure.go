package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/testutil/stats"
)

// result holds the samples of one proxy for one workload.
type result struct{ perSecond, cpuPerRequest, p99, utilization stats.Samples }

func (r *result) add(f sample) {
	r.perSecond = append(r.perSecond, f.perSecond)
	r.cpuPerRequest = append(r.cpuPerRequest, f.cpuPerRequest)
	r.p99 = append(r.p99, f.p99)
	r.utilization = append(r.utilization, f.utilization)
}

// results maps each workload to one result per proxy, in the order of stage.proxies.
type results map[kind][]*result

// kinds returns the workloads whose name contains only.
func kinds(only string) (all []kind) {
	for _, size := range []int{small, large} {
		for _, secure := range []bool{false, true} {
			for _, fresh := range []bool{false, true} {
				all = append(all, kind{newConn: fresh, secure: secure, size: size})
			}
		}
	}
	all = append(all,
		kind{protocol: protocolHTTP2, secure: true, size: small},
		kind{protocol: protocolHTTP2, secure: true, size: large},
		kind{protocol: protocolGRPC, secure: true, size: small},
	)
	return slices.DeleteFunc(all, func(k kind) bool { return !strings.Contains(k.String(), only) })
}

// measure runs each workload against each proxy. Every round starts with a different proxy to
// reduce ordering effects.
func (s *stage) measure(ctx context.Context, o options) (results, error) {
	all := results{}
	for round := range o.rounds {
		for _, k := range kinds(o.only) {
			if all[k] == nil {
				for range s.proxies {
					all[k] = append(all[k], new(result))
				}
			}
			for i := range s.proxies {
				at := (i + round) % len(s.proxies)
				p := s.proxies[at]
				f, err := p.runLoad(p.newClients(k, o), o.duration)
				if err != nil {
					return nil, fmt.Errorf("%s: %w", k, err)
				}
				all[k][at].add(f)
				if ctx.Err() != nil {
					return nil, ctx.Err()
				}
			}
		}
	}
	return all, nil
}

// report prints a row per workload and metric, with gitswarm's value followed by its ratio to each
// of the other proxies.
func report(out io.Writer, o options, proxies []*proxy, all results) {
	for _, p := range proxies {
		if p.version != "" {
			fmt.Fprintln(out, p.name, p.version)
		}
	}
	fmt.Fprintf(out, "%d rounds of %s, %d concurrent requests (%d per HTTP/2 connection), load %s at the end\n",
		o.rounds, o.duration, o.clients, o.streams, stats.Load())
	fmt.Fprint(out, "Medians, with 95% confidence intervals in brackets\n\n")
	header, line := []string{"requests", "figure", "gitswarm"}, []string{"---", "---", "---"}
	for _, p := range proxies[1:] {
		header, line = append(header, "to "+p.name), append(line, "---")
	}
	fmt.Fprintf(out, "%s\n%s\n", stats.Row(header...), strings.ReplaceAll(stats.Row(line...), " ", ""))
	for _, k := range kinds(o.only) {
		for _, f := range []struct {
			name, unit string
			of         func(*result) stats.Samples
		}{
			{"requests per second", "", func(r *result) stats.Samples { return r.perSecond }},
			{"CPU time", " µs", func(r *result) stats.Samples { return r.cpuPerRequest }},
			{"p99", " ms", func(r *result) stats.Samples { return r.p99 }},
		} {
			ours := f.of(all[k][0])
			row := []string{k.String(), f.name, stats.Short(ours.Median()) + f.unit}
			for _, other := range all[k][1:] {
				row = append(row, ours.Over(f.of(other)).Sure("×"))
			}
			fmt.Fprintln(out, stats.Row(row...))
		}
		row := []string{k.String(), "CPU utilization", stats.Short(all[k][0].utilization.Median())}
		for _, other := range all[k][1:] {
			row = append(row, stats.Short(other.utilization.Median()))
		}
		fmt.Fprintln(out, stats.Row(row...))
	}
}
