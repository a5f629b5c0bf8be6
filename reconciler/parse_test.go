package reconciler

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// parseStack reads a stack: one service a line, its name and then key=value.
func parseStack(t *testing.T, text string) *swarm.Stack {
	stack := &swarm.Stack{Name: "shop"}
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		service := newService(words[0])
		for _, word := range words[1:] {
			key, value, _ := strings.Cut(word, "=")
			if key == "pre_start" || key == "per_replica" {
				step := swarm.PreStart{Service: service.Name, PerReplica: key == "per_replica"}
				stack.Services = append(stack.Services, swarm.Service{Name: step.Name(), PreStart: &step, Task: swarm.TaskSpec{Image: value}})
			} else if err := set(t, &service, key, value); err != nil {
				t.Fatal(err)
			}
		}
		stack.Services = append(stack.Services, service)
	}
	slices.SortFunc(stack.Services, func(a, b swarm.Service) int { return strings.Compare(a.Name, b.Name) })
	for _, service := range Ordered(stack) {
		service.Task.Follows = Follows(stack, service)
		service.Spec = swarm.Digest(fmt.Sprintf("%+v", service.Task))
	}
	return new(stack.WithImplicitVolumes())
}

// healthcheck is shared, because its address is part of the fake digests.
var healthcheck = new(swarm.Healthcheck)

// newService is a service with the defaults that rendering writes.
func newService(name string) swarm.Service {
	return swarm.Service{
		Name: name, Mode: swarm.Replicated, Replicas: 1,
		Task:     swarm.TaskSpec{StopGrace: 10 * time.Second},
		Restart:  swarm.RestartPolicy{Condition: swarm.RestartAny, Delay: 5 * time.Second},
		Update:   swarm.RolloutPolicy{Parallelism: 1, OnFailure: swarm.FailureRollback, Monitor: 5 * time.Second, Order: swarm.StopFirst},
		Rollback: swarm.RolloutPolicy{Parallelism: 1, OnFailure: swarm.FailurePause, Monitor: 5 * time.Second, Order: swarm.StopFirst},
	}
}

func set(t *testing.T, service *swarm.Service, key, value string) error {
	policy := &service.Update
	if rest, ok := strings.CutPrefix(key, "rollback."); ok {
		key, policy = rest, &service.Rollback
	}
	switch key {
	case "image":
		service.Task.Image = value
	case "config":
		service.Task.Files = []swarm.File{{Kind: swarm.FileConfig, Name: "conf", Target: "/conf", Content: swarm.Digest(value)}}
	case "signal":
		service.OnChange.Signal = value
	case "env":
		service.Task.Env = map[string]string{"V": value}
	case "grace":
		service.Task.StopGrace = duration(t, value)
	case "mode":
		service.Mode = swarm.Mode(value)
	case "replicas":
		service.Replicas = atoi(t, value)
	case "label":
		service.Labels = map[string]string{"l": value}
	case "parallelism":
		policy.Parallelism = atoi(t, value)
	case "delay":
		policy.Delay = duration(t, value)
	case "on_failure":
		policy.OnFailure = swarm.FailureAction(value)
	case "monitor":
		policy.Monitor = duration(t, value)
	case "ratio":
		policy.MaxFailureRatio, _ = strconv.ParseFloat(value, 64)
	case "order":
		policy.Order = swarm.Order(value)
	case "restart":
		service.Restart.Condition = swarm.RestartCondition(value)
	case "no_restart_policy":
		service.Restart.Implicit = true
	case "schedule":
		service.Schedule.Line, service.Replicas = value, 0
	case "restart_delay":
		service.Restart.Delay = duration(t, value)
	case "attempts":
		service.Restart.MaxAttempts = atoi(t, value)
	case "window":
		service.Restart.Window = duration(t, value)
	case "deadline":
		service.Deadline = duration(t, value)
	case "group":
		service.RollbackGroup = value
	case "leader_lock":
		service.LeaderLock = value
	case "quorum":
		service.Quorum = value
	case "network_of":
		service.Task.NetworkOf = value
	case "hostname":
		service.Task.Hostname, service.Task.Templates = value, strings.Contains(value, "{{")
	case "reversible":
		service.Reversible = value == "true"
	case "route":
		service.Routes = []swarm.Route{{Name: service.Name}}
	case "port":
		service.Routes = []swarm.Route{{Name: service.Name, Port: uint16(atoi(t, value)), TLS: true}}
	case "publish":
		service.Ports = []swarm.Port{{Published: 8080, Target: uint16(atoi(t, value))}}
	case "default_order":
		service.Update.Order, service.Rollback.Order = swarm.AutoOrder, swarm.AutoOrder
	case "checked":
		service.Task.Health = healthcheck
	case "rollback_on_errors":
		service.RollbackOnErrors = new(value == "true")
	case "canary":
		weight, length, _ := strings.Cut(value, ":")
		service.Canary = swarm.Canary{Weight: atoi(t, weight), Duration: duration(t, length)}
	case "spread":
		service.Spread = append(service.Spread, value)
	case "max_per_node":
		service.MaxPerNode = atoi(t, value)
	case "host_port":
		service.Task.HostPorts = []swarm.Port{{Published: uint16(atoi(t, value)), Host: true}}
	case "volume":
		service.Task.Mounts = []swarm.Mount{{Kind: swarm.MountVolume, Source: value, Target: "/data"}}
	case "folder":
		service.Task.Mounts = []swarm.Mount{{Kind: swarm.MountBind, Source: value, Target: "/data"}}
	case "work_tree":
		service.Task.Mounts = []swarm.Mount{{Kind: swarm.MountBind, Source: value, Target: "/data", WorkTree: true}}
	case "anonymous":
		service.Image.Volumes = []string{value}
	case "overlap":
		service.Overlap = value == "true"
	case "rebalance":
		service.Rebalance = value == "auto"
	case "constraint":
		service.Constraints = append(service.Constraints, value)
	case "depends":
		value, optional := strings.CutSuffix(value, ":optional")
		value, restart := strings.CutSuffix(value, ":restart")
		name, condition, _ := strings.Cut(value, ":")
		long := map[string]swarm.Condition{"started": swarm.ServiceStarted, "healthy": swarm.ServiceHealthy, "completed": swarm.ServiceCompleted}
		service.DependsOn = append(service.DependsOn, swarm.Dependency{Service: name, Condition: long[condition], Restart: restart, Optional: optional})
	default:
		return fmt.Errorf("unknown key %q of service %s", key, service.Name)
	}
	return nil
}

// parseAct reads "IMAGE [on REPLICA]: LIFE [then LIFE]…", a life being words with
// commas between them: "healthy after 1s", "dies after 2s exit 3".
func parseAct(t *testing.T, line string) act {
	who, what, _ := strings.Cut(line, ": ")
	image, replica, _ := strings.Cut(who, " on ")
	a := act{image: image, replica: replica}
	for text := range strings.SplitSeq(what, " then ") {
		l := life{dies: -1}
		for part := range strings.SplitSeq(text, ", ") {
			parseLife(t, &l, strings.Fields(part))
		}
		a.lives = append(a.lives, l)
	}
	return a
}

func parseLife(t *testing.T, l *life, words []string) {
	rest := func(n int) string { return strings.Join(words[n:], " ") }
	switch strings.Join(words[:min(2, len(words))], " ") {
	case "healthy after":
		l.healthy = duration(t, words[2])
	case "never healthy":
		l.healthy = -1
	case "prepares after":
		l.prepare = duration(t, words[2])
	case "dies after", "exits after":
		l.dies = duration(t, words[2])
		if len(words) > 3 {
			l.exit = atoi(t, words[4])
		}
	case "unhealthy after":
		l.dies, l.message = duration(t, words[2]), "unhealthy: "+rest(3)
	case "stops after":
		l.stops = duration(t, words[2])
	case "never stops":
		l.stops = -1
	case "never drains":
		l.undrain = true
	case "content refused":
		l.refused, l.message = swarm.CauseContent, rest(2)
	case "environment refused":
		l.refused, l.message = swarm.CauseEnvironment, rest(2)
	default:
		t.Fatalf("unknown life %q", strings.Join(words, " "))
	}
}
