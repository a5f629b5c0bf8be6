package fakecluster

import (
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/swarm"
)

const day = 24 * time.Hour

// The changes of AddMonth that cause trouble for the service web.
const (
	wrongVariable, variableFixed = 9, 10
	leak                         = 17
	slowEndpoint, endpointFixed  = 23, 27
)

// AddMonth gives a stack a change on each of the last 30 days, c-1 to c-30 if it is the first such stack. The
// 9th makes requests to web fail until the next one. From the 17th on, web leaks memory and is killed for it.
// The 23rd makes it slow until the 27th.
func (c *Cluster) AddMonth(name swarm.StackName) {
	record, _ := c.view().Stack(name)
	start := time.Now().Add(-30*day + 12*time.Hour).UTC()
	c.update(func(s *state) {
		for n := 1; n <= 30; n++ {
			began := start.Add(time.Duration(n-1) * day)
			change := &changelog.Change{
				ID: changelog.ID(len(s.changes) + 1), Kind: changelog.Commit, Source: record.Source,
				By: []string{"Ben", "Chloe", "Ana"}[n%3], Summary: fmt.Sprintf("release 1.%d", n),
				Revision: swarm.NewRevision("main", fmt.Sprintf("%08x%032x", uint32(n)*2654435761, n)),
				Began:    began, Ended: began.Add(40 * time.Second),
			}
			switch n {
			case wrongVariable, variableFixed:
				change.Kind, change.Summary = changelog.Variables, "set PAYMENT_URL"
			case leak:
				change.Summary = "cache rendered pages"
			case slowEndpoint:
				change.Summary = "search in descriptions too"
			}
			change.Parts = []*changelog.Part{{
				Stack: name, Key: changelog.KeyOf(record), FirstRollout: uint64(1000 + n), Rollout: uint64(1000 + n),
				To:    swarm.Rendered{Revision: change.Revision, Author: change.By, Subject: change.Summary},
				State: changelog.State{Outcome: changelog.Succeeded}, Ended: change.Ended,
			}}
			s.changes = append(slices.Clip(s.changes), change)
		}
	})
}

func (v view) Change(id changelog.ID) (changelog.Change, bool) {
	if id == 0 || id > changelog.ID(len(v.changes)) {
		return changelog.Change{}, false
	}
	return *v.changes[id-1], true
}

func (v view) ChangesUnder(key string) iter.Seq[*changelog.Change] {
	return slices.Values(slices.DeleteFunc(slices.Clone(v.changes), func(c *changelog.Change) bool { return c.Parts[0].Key != key }))
}

// report generates 30 days of usage with a daily rhythm. No node took samples for six hours, 12 days ago.
func (v view) report(node swarm.Node, query usage.Range) *usage.Report {
	if node.State != swarm.NodeReady {
		return nil
	}
	type replica struct {
		key     usage.Key
		changes []*changelog.Change
	}
	var replicas []replica
	for _, record := range v.stacks {
		for _, task := range v.tasks[record.Name] {
			if key := (usage.Key{Service: task.Service, Owner: record.LogOwner()}); task.Node == node.ID && query.Selects(key, usage.Window{}) {
				replicas = append(replicas, replica{key, slices.Collect(v.ChangesUnder(key.Owner.Key))})
			}
		}
	}
	report, services, now := new(usage.Report), map[usage.Key]*usage.Series{}, time.Now()
	for i, window := range query.Windows {
		step := max(window.Until.Sub(window.Since)/48, usage.Interval).Truncate(time.Second)
		for at := window.Since; !at.Add(step).After(window.Until) && at.Before(now); at = at.Add(step) {
			if age := now.Sub(at); age > 30*day || age > 12*day && age < 12*day+6*time.Hour {
				continue
			}
			load := 1 + 0.5*math.Sin(2*math.Pi*float64(at.Unix())/day.Seconds())
			used := int64((6 + load) * (1 << 20))
			host := usage.Totals{
				usage.Observed: step.Milliseconds(), usage.CPU: int64(load * float64(step.Microseconds())), usage.Idle: 3 * step.Microseconds(),
				usage.CPUPeak: int64(300 * load), usage.MemoryLimit: 32 << 20, usage.Disk: 120 << 20, usage.DiskTotal: 200 << 20,
			}
			for _, r := range replicas {
				if services[r.key] == nil {
					services[r.key] = &usage.Series{Key: r.key}
				}
				totals := replicaUsage(r.key.Service.Name(), r.changes, at, step, load)
				services[r.key].Add(i, &totals)
				used += totals[usage.MemoryPeak]
			}
			host[usage.Memory], host[usage.ReplicaPeak], host[usage.PeakAt] = used*int64(step.Seconds()), used, at.Unix()
			report.Host.Add(i, &host)
		}
	}
	for series := range maps.Values(services) {
		if query.Top == 0 {
			series.Points = nil
		}
		report.Services = append(report.Services, *series)
	}
	return report
}

func replicaUsage(service string, changes []*changelog.Change, at time.Time, step time.Duration, load float64) usage.Totals {
	const limit, leakTime = 512 << 10, 17 * time.Hour
	seconds, memory := int64(step.Seconds()), int64((110+10*load)*1024)
	t := usage.Totals{
		usage.First: at.Unix(), usage.Last: at.Unix() + seconds, usage.PeakAt: at.Unix(), usage.Observed: step.Milliseconds(),
		usage.CPU: int64(0.08 * load * float64(step.Microseconds())), usage.CPUPeak: int64(150 * load),
		usage.Received: int64(load*7000) * seconds, usage.Sent: int64(load*27000) * seconds,
	}
	switch version, _ := slices.BinarySearchFunc(changes, at, func(c *changelog.Change, at time.Time) int { return c.Began.Compare(at) }); service {
	case "db":
		t[usage.Disk] = 40<<20 - int64(time.Since(at).Hours()*8000)
	case "web":
		requests := int64(20*load) * seconds
		t[usage.Requests], t[usage.Errors], t[usage.Duration] = requests, requests/2000, requests*18_000
		t[usage.Durations+3], t[usage.Durations+4] = requests-requests/8, requests/8
		t[usage.MemoryLimit], t[usage.Periods], t[usage.Throttled] = limit, 10*seconds, int64(max(load-1.3, 0)*5*float64(seconds))
		if version == wrongVariable {
			t[usage.Errors] = requests / 7
		}
		if version >= slowEndpoint && version < endpointFixed {
			t[usage.Durations+4], t[usage.Durations+8], t[usage.Duration] = 0, requests/8, requests*110_000
		}
		if version >= leak {
			age := at.Sub(changes[version-1].Began) % leakTime
			memory += int64(float64(limit-memory) * age.Seconds() / leakTime.Seconds())
			if killed := at.Add(leakTime - age).Unix(); age+step >= leakTime {
				t[usage.ReplicaPeak], t[usage.OOMKills], t[usage.Restarts] = limit, 1, 1
				t[usage.PeakAt], t[usage.OOMAt], t[usage.RestartAt] = killed, killed, killed
			}
		}
	}
	t[usage.Memory], t[usage.ReplicaPeak] = memory*seconds, max(t[usage.ReplicaPeak], min(memory+memory/50, limit))
	t[usage.MemoryPeak] = t[usage.ReplicaPeak]
	return t
}
