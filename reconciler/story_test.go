package reconciler

import (
	"flag"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/tools/txtar"

	"github.com/gitswarm/gitswarm/internal/testutil/golden"
	"github.com/gitswarm/gitswarm/swarm"
)

var update = flag.Bool("update", false, "rewrite the timelines of the stories; review the difference")

// TestStories plays every story of testdata: what the stack is, how its images
// behave, what people do; and compares what happened.
func TestStories(t *testing.T) { golden.Run(t, "testdata", "timeline", *update, tell) }

func tell(t *testing.T, archive *txtar.Archive) string {
	story := &story{cluster: newCluster("n1", "n2", "n3"), stacks: map[string]*swarm.Stack{}}
	rules, ends := watchRules(), watchEnds()
	story.cluster.observe = func(c *cluster) { rules(c); ends(c) }
	for _, f := range archive.Files {
		switch kind, name, _ := strings.Cut(f.Name, " "); kind {
		case "stack":
			story.stacks[name] = parseStack(t, string(f.Data))
		case "images":
			story.images(t, string(f.Data))
		case "script":
			story.play(t, string(f.Data))
		default:
			t.Fatalf("unknown section %q", f.Name)
		}
	}
	if story.cluster.problem != "" {
		t.Errorf("%s", story.cluster.problem)
	}
	return story.cluster.out.String()
}

// story is a cluster and what its script speaks of.
type story struct {
	cluster *cluster
	stacks  map[string]*swarm.Stack
	proxy   *proxy
}

func (s *story) images(t *testing.T, text string) {
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" {
			s.cluster.acts = append(s.cluster.acts, parseAct(t, line))
		}
	}
}

func (s *story) play(t *testing.T, script string) {
	for line := range strings.Lines(script) {
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		s.cluster.say("> %s", line)
		verb, rest, _ := strings.Cut(line, " ")
		s.do(t, verb, rest)
	}
}

// do carries out one line of a script.
func (s *story) do(t *testing.T, verb, rest string) {
	c := s.cluster
	switch verb {
	case "accept":
		if s.stacks[rest] == nil {
			t.Fatalf("no stack %q", rest)
		}
		c.accept(rest, s.stacks[rest])
		c.record.Removing = false
		c.settle()
	case "retry":
		c.record.Quarantine = nil
		c.record.Version++
		c.apply(Retry(c.view(), c.now))
		c.settle()
	case "rollback":
		c.record.Quarantine = append(c.record.Quarantine, swarm.Quarantined{Content: c.record.Accepted.Content, Why: swarm.ManualRollback, At: c.now})
		c.record.Accepted = c.record.Healthy
		if rest != "" {
			c.accept(rest, s.stacks[rest])
		}
		s.changed()
	case "requests":
		s.requests(t, rest)
	case "promote":
		c.record.Rollout = cloneRollout(c.record.Rollout)
		c.record.Rollout.Analyses[0].Weight = 0
		s.changed()
	case "unreachable":
		c.silent = map[swarm.NodeID]bool{swarm.NodeID(rest): true}
	case "upgraded":
		c.upgraded = true
	case "wait":
		c.run(duration(t, rest), nil)
	case "finish":
		c.run(24*time.Hour, c.over)
	case "node":
		s.node(t, rest)
	case "scale":
		service, replicas, _ := strings.Cut(rest, "=")
		c.record.Scale = maps.Clone(c.record.Scale)
		if c.record.Scale == nil {
			c.record.Scale = map[string]int{}
		}
		c.record.Scale[service] = atoi(t, replicas)
		s.changed()
	case "restart":
		c.record.Generation = maps.Clone(c.record.Generation)
		if c.record.Generation == nil {
			c.record.Generation = map[string]uint64{}
		}
		for _, service := range WithFollowers(c.contents[c.record.Accepted.Content], []string{rest}) {
			c.record.Generation[service]++
		}
		s.changed()
	case "suspend", "resume":
		c.record.Suspended = map[string]string{"suspend": "by ana"}[verb]
		s.changed()
	case "stop-stack":
		c.record.Stop = swarm.StackStop{At: c.now}
		s.changed()
	case "start-stack":
		c.record.Stop.Started, c.record.Rollout.Opened = c.now, c.now
		s.changed()
	case "halt": // a restore is switching the data of these services
		c.halted = strings.Fields(rest)
		s.changed()
	case "switch":
		c.record.Restored = map[string]swarm.RestoreMark{}
		for _, service := range c.halted {
			mark := swarm.RestoreMark{Index: c.record.Version, At: c.now, SkipPreStart: rest != ""}
			if rest == "hold" {
				mark.Hold.Restore = "1"
			}
			c.record.Restored[service] = mark
		}
		c.halted = nil
		s.changed()
	case "data": // only this stack's db can run on the volume, and the conversion is over
		c.versions, c.obstacles = DataVersions{}, nil
		for name, stack := range s.stacks {
			if db, _ := stack.Service("db"); name == rest {
				c.versions.Fitting = []swarm.Digest{db.Spec}
			} else {
				c.versions.Refuse(db.Spec, "another version")
			}
		}
		s.changed()
	case "upgrade-fails":
		c.versions.Failure = rest
		s.changed()
	case "idle", "wake": // the stack is a preview that nobody asks for, or somebody again
		c.record.Preview = new(swarm.Preview)
		if verb == "idle" {
			c.record.Preview.Idle = c.now
		}
		s.changed()
	case "remove":
		c.record.Removing = true
		s.changed()
	case "lead":
		c.record.Rollout.Opened = c.now
		c.settle()
	case "clock": // the leader's is put forward, and it opens its term anew
		forward, err := time.ParseDuration(rest)
		if err != nil {
			t.Fatal(err)
		}
		c.now = c.now.Add(forward)
		c.record.Rollout.Opened = c.now
		c.settle()
	case "restore-site": // all nodes were lost an hour ago, and a new one takes over
		for _, node := range c.nodes {
			node.State = swarm.NodeDown
		}
		c.now = c.now.Add(time.Hour)
		c.recovery, c.record.Rollout.Opened = swarm.SiteRecovery{Began: c.now, Active: true}, c.now
		c.settle()
		s.node(t, rest+" join")
	case "restored":
		c.recovery.Active, c.recovery.Ended = false, c.now
		c.settle()
	case "obstacle":
		c.obstacles = []string{rest}
		c.settle()
	case "clear":
		c.obstacles, c.full = nil, false
		c.settle()
	case "lend", "unlend": // other stacks have tasks on its networks
		c.lent = verb == "lend"
	case "full":
		c.full = true
	case "others": // tasks of other stacks on a node
		node, number, _ := strings.Cut(rest, "=")
		c.others[swarm.NodeID(node)] = atoi(t, number)
	case "history": // ended tasks to keep for a slot
		c.history = atoi(t, rest)
	case "rebalance":
		view := c.view()
		c.say("  moves %v", Moves([]View{view}, view.Load, c.now))
		c.record.Rebalance = true
		s.changed()
	case "image":
		c.acts = append(c.acts, parseAct(t, rest))
	case "kill":
		s.kill(t, rest)
	case "lock":
		s.lock(t, rest)
	case "plan":
		for step := range strings.Lines(Diff(c.view()).String()) {
			c.say("  %s", strings.TrimSuffix(step, "\n"))
		}
		for _, service := range Interrupted(c.view()) {
			c.say("  %s is interrupted", service)
		}
	case "ps":
		s.ps()
	case "status":
		s.status()
	default:
		t.Fatalf("unknown verb %q", verb)
	}
}

func (s *story) changed() {
	s.cluster.record.Version++
	s.cluster.settle()
}

func (s *story) node(t *testing.T, rest string) {
	c := s.cluster
	words := strings.Fields(rest)
	id := swarm.NodeID(words[0])
	switch word := words[1]; word {
	case "join":
		c.join(id)
	case "gone":
		c.remove(id)
	case "label":
		key, value, _ := strings.Cut(words[2], "=")
		c.nodes[id].Labels = map[string]string{key: value}
	case "tight", "roomy":
		c.tight[id] = word == "tight"
	case "unlabel":
		c.nodes[id].Labels = nil
	case "active", "paused", "drained":
		c.nodes[id].Availability = swarm.Availability(word)
	case "ready", "down", "unknown":
		c.nodes[id].State, c.nodes[id].Since = swarm.NodeState(word), c.now
	default:
		t.Fatalf("unknown node word %q", word)
	}
	c.settle()
}

// kill ends the running task of a replica from outside.
func (s *story) kill(t *testing.T, replica string) {
	for _, id := range slices.Sorted(maps.Keys(s.cluster.tasks)) {
		if task := s.cluster.tasks[id]; replicaName(*task) == replica && task.Status.State.Running() {
			s.cluster.end(task, life{exit: 137})
			s.cluster.settle()
			return
		}
	}
	t.Fatalf("nothing runs in %s", replica)
}

// lock gives the lock on the key "leader" to the running task of a replica.
func (s *story) lock(t *testing.T, replica string) {
	for id, task := range s.cluster.tasks {
		if replicaName(*task) == replica && task.Status.State.Running() {
			s.cluster.lockHolders = map[string]swarm.TaskID{"leader": id}
			return
		}
	}
	t.Fatalf("nothing runs in %s", replica)
}

func (s *story) ps() {
	c := s.cluster
	names := map[string]swarm.TaskID{}
	for id := range c.tasks {
		names[c.names[id]] = id
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		task := c.tasks[names[name]]
		c.say("  %s %s %s %s", name, c.images[task.Spec], task.Desired, task.Status.State)
	}
}

func (s *story) status() {
	r := s.cluster.record
	s.cluster.say("  %s accepted, %s healthy, rollout %d %s: %q",
		r.Accepted.Revision.Short(), r.Healthy.Revision.Short(), r.Rollout.ID, r.Rollout.Phase, r.Rollout.Why)
	for _, ended := range r.History {
		s.cluster.say("  rollout %d to %s ended %s", ended.ID, ended.To.Revision.Short(), ended.Phase)
	}
}

func duration(t *testing.T, text string) time.Duration {
	d, err := time.ParseDuration(text)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func atoi(t *testing.T, text string) int {
	n, err := strconv.Atoi(text)
	if err != nil {
		t.Fatal(err)
	}
	return n
}
