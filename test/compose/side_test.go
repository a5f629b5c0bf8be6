package compose

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// The ways to run a project.
const (
	reference  = "Docker Compose"
	throughUp  = "up"
	throughGit = "git"
)

// A side is one project, run in one way.
type side struct {
	driver
	way     string
	host    host
	project *project
	probes  *probes
	starts  map[string]int // how many probes of each service had connected before the current step
}

// An observation holds facts by service. Those of the whole project are under "".
type observation map[string]Facts

// absent is the value of a fact that only the other side reports.
const absent = "(absent)"

// settle waits until each service has all of its replicas, and they respond.
func (s *side) settle() error {
	return lab.Poll(context.Background(), patience, "every replica runs", func() bool {
		for _, service := range s.project.daemons() {
			if !s.runs(service) {
				return false
			}
		}
		return true
	})
}

func (s *side) runs(service *service) bool {
	_, running := s.probes.of(service.name)
	return len(running) == service.replicas && !slices.ContainsFunc(running, func(p *probe) bool {
		_, ok := p.ask(Request{})
		return !ok
	})
}

// crash makes every replica of the victim fail, and reports whether they are restarted.
func (s *side) crash() (restarted bool, err error) {
	victim := s.project.victim
	_, running := s.probes.of(victim.name)
	for _, p := range running {
		p.ask(Request{Exit: new(3)})
	}
	err = lab.Poll(context.Background(), patience, victim.name+" is restarted or stays down", func() bool {
		restarted = s.runs(victim)
		return restarted || !victim.restarts && s.gaveUp(victim.name)
	})
	return restarted, err
}

// observe asks every container about its process and its files.
func (s *side) observe(withOrder bool) observation {
	seen := s.askAll(func(p *probe) Facts {
		facts, ok := p.ask(Request{Describe: true})
		if ok && withOrder {
			maps.Copy(facts, s.order(p))
		}
		return facts
	})
	for _, service := range s.project.services {
		all, _ := s.probes.of(service.name)
		seen[service.name]["starts"] = strconv.Itoa(len(all) - s.starts[service.name])
	}
	return seen
}

// observeNetwork has every container look up the project's names, and connects to the published
// ports from the containers, from the host and from another machine.
func (s *side) observeNetwork() observation {
	request, ports := Request{Names: s.project.names, Endpoints: map[string]string{}}, Facts{}
	for _, p := range s.project.ports {
		subject, number := fmt.Sprint(p.number, "/", p.network), strconv.Itoa(p.number)
		public := net.JoinHostPort(s.host.Address, number)
		if p.network == "tcp" { // Docker's proxy responds to a container's datagram from another address
			request.Endpoints[subject] = public
		}
		must(s.host.cluster.Within(func() error { ports["port "+subject+" from outside"] = Ask(p.network, public); return nil }))
		must(s.host.Within(func() error { ports["port "+subject+" on loopback"] = Ask(p.network, "127.0.0.1:"+number); return nil }))
	}
	seen := s.askAll(func(p *probe) Facts {
		facts, _ := p.ask(request)
		for key, value := range facts { // a container finds itself once for each of its networks
			if s.project.service(p.Service).replicas == 1 && slices.Equal(slices.Compact(strings.Fields(value)), []string{p.Service}) {
				facts[key] = p.Service
			}
		}
		return facts
	})
	seen[""] = ports
	return seen
}

func (s *side) askAll(ask func(*probe) Facts) observation {
	seen := observation{}
	for _, service := range s.project.services {
		var replicas []Facts
		if _, running := s.probes.of(service.name); !service.job {
			for _, p := range running {
				replicas = append(replicas, ask(p))
			}
		}
		seen[service.name] = merge(replicas)
	}
	return seen
}

// order reports the state of each dependency at the time when a probe started.
func (s *side) order(p *probe) Facts {
	facts := maps.Clone(p.order)
	for name, condition := range s.project.service(p.Service).needs {
		if all, _ := s.probes.of(name); condition == "service_started" {
			earlier := slices.DeleteFunc(all, func(other *probe) bool { return other.Started > p.Started })
			facts["order "+name] = fmt.Sprint(len(earlier), " started")
		}
	}
	return facts
}

// merge joins the distinct values that replicas report for each fact.
func merge(replicas []Facts) Facts {
	merged := Facts{}
	for _, facts := range replicas {
		for key := range facts {
			var values []string
			for _, other := range replicas {
				values = append(values, cmp.Or(other[key], absent))
			}
			slices.Sort(values)
			merged[key] = strings.Join(slices.Compact(values), " | ")
		}
	}
	return merged
}

func (s *side) countStarts() {
	for _, service := range s.project.services {
		all, _ := s.probes.of(service.name)
		s.starts[service.name] = len(all)
	}
}

// markPrefix begins what containers write, as the name of a file or as a line.
const markPrefix = "mark-"

// mark has each container write to each of its mounts, so that later steps show what survives.
func (s *side) mark(step string) {
	for _, service := range s.project.daemons() {
		_, running := s.probes.of(service.name)
		request := Request{Mark: markPrefix + step + "-" + service.name, Paths: []string{scratchDir}}
		for _, m := range service.mounts {
			if m.kind != configFile {
				request.Paths = append(request.Paths, m.target)
			}
		}
		for _, p := range running {
			p.ask(request)
		}
	}
}

// oneOff runs an exec or a run.
func (s *side) oneOff(c command) (observation, error) {
	r := s.command(c)
	var facts Facts
	if err := json.Unmarshal([]byte(r.stdout), &facts); err != nil {
		return nil, cmp.Or(r.err(), fmt.Errorf("parse the output of %s: %w", c.verb, err))
	}
	facts["exit"] = strconv.Itoa(r.exit)
	return observation{c.service.name: facts}, nil
}
