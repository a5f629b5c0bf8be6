package compose

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// A difference is one fact on which gitswarm and Docker Compose disagree.
type difference struct {
	way, step       string
	service         *service // nil for a fact of the whole project
	aspect, subject string
	want, got       string
}

// A trial takes one project through all steps, on all sides at once.
type trial struct {
	*project
	sides       []*side // the reference comes first; a side leaves when a step fails there
	differences []difference
	named       []string // the decisions that validate names
}

func runTrial(all hosts, p *project) *trial {
	t := &trial{project: p}
	t.addSide(reference, all.docker, dockerCompose{checkout{all.docker, p.name}})
	t.addSide(throughUp, all.up, gitswarmUp{checkout{all.up, p.name}})
	t.addSide(throughGit, all.git, newGitswarmGit(checkout{all.git, p.name}))
	t.validate(checkout{all.up, p.name})
	sides := slices.Clone(t.sides)

	t.step("start", func(s *side) error { return s.up() })
	for _, c := range p.commands {
		t.record(t.compare(c.verb, func(s *side) (observation, error) { return s.oneOff(c) }))
	}
	t.record(t.compare("crash", func(s *side) (observation, error) {
		restarted, err := s.crash()
		return observation{p.victim.name: {"restarted": strconv.FormatBool(restarted)}}, err
	}))
	if p.victim.restarts {
		t.step("crash", func(*side) error { return nil })
	} else {
		each(t.sides, func(_ int, s *side) { s.countStarts() })
	}
	t.step("restart", func(s *side) error { return s.restart(p.victim.name) })
	t.step("edit", func(s *side) error {
		s.write(p.edits)
		return s.up()
	})
	t.step("down-up", func(s *side) error {
		if err := s.down(); err != nil {
			return err
		}
		if running := s.probes.reset(); running > 0 {
			return fmt.Errorf("%d containers still run after down", running)
		}
		clear(s.starts)
		return s.up()
	})

	each(sides, func(_ int, s *side) {
		if err := s.remove(); err != nil && slices.Contains(t.sides, s) {
			fmt.Printf("seed %d: remove the project from %s: %v\n", p.seed, s.way, err)
		}
		s.probes.listener.Close()
	})
	return t
}

func (t *trial) addSide(way string, h host, d driver) {
	d.write(t.files)
	probes := listenForProbes(t.project, h.outside("control", t.name))
	t.sides = append(t.sides, &side{driver: d, way: way, host: h, project: t.project, probes: probes, starts: map[string]int{}})
}

func (t *trial) validate(c checkout) {
	var report struct {
		Files []struct{ Differences []struct{ ID string } }
	}
	json.Unmarshal([]byte(c.run("", "", "validate", path.Join(sharedDir, c.name), "-o", "json").stdout), &report) // or it names nothing
	for _, f := range report.Files {
		for _, d := range f.Differences {
			t.named = append(t.named, d.ID)
		}
	}
}

// Names and ports get both this time and this many comparisons to follow a container that has started. On
// a busy machine, one comparison can take the whole time, and some of its connections then time out.
const (
	convergence    = 10 * time.Second
	minComparisons = 5
)

// step changes the project on every side, and compares what the containers see afterwards.
func (t *trial) step(name string, change func(*side) error) {
	t.compare(name, func(s *side) (observation, error) {
		if err := change(s); err != nil {
			return nil, err
		}
		return nil, s.settle()
	})
	t.record(t.compare(name, func(s *side) (observation, error) { return s.observe(name == "start" || name == "down-up"), nil }))
	var found []difference
	for n, began := 0, time.Now(); n < minComparisons || time.Since(began) < convergence; n++ {
		found = t.compare(name, func(s *side) (observation, error) { return s.observeNetwork(), nil })
		if !slices.ContainsFunc(found, func(d difference) bool { return t.decisionFor(d) == "" && !t.repeats(d) }) {
			break
		}
		time.Sleep(100 * time.Millisecond) // the polling interval
	}
	t.record(found)
	each(t.sides, func(_ int, s *side) {
		s.countStarts()
		s.mark(name)
	})
}

func (t *trial) record(found []difference) { t.differences = append(t.differences, found...) }

// repeats reports whether an earlier step had the same difference.
func (t *trial) repeats(d difference) bool {
	return slices.ContainsFunc(t.differences, func(earlier difference) bool {
		earlier.step = d.step
		return earlier == d
	})
}

// compare returns how the observations of gitswarm differ from that of the reference. It records
// errors itself.
func (t *trial) compare(step string, observe func(*side) (observation, error)) (found []difference) {
	if len(t.sides) < 2 {
		return nil
	}
	seen, errs := make([]observation, len(t.sides)), make([]error, len(t.sides))
	each(t.sides, func(i int, s *side) { seen[i], errs[i] = observe(s) })
	var left []*side
	for i, s := range t.sides {
		if errs[i] != nil {
			t.differences = append(t.differences, difference{way: s.way, step: step, aspect: "outcome", want: "success", got: errs[i].Error()})
		} else if errs[0] == nil {
			left = append(left, s)
			found = append(found, t.diff(difference{way: s.way, step: step}, seen[0], seen[i])...)
		}
	}
	t.sides = left
	return found
}

// fileAspects are compared only for a path that is the same kind of file on both sides.
var fileAspects = []string{"mode", "owner", "writable", "executable", "content"}

func (t *trial) diff(d difference, want, got observation) (found []difference) {
	for _, name := range slices.Sorted(maps.Keys(want)) {
		if d.service = nil; name != "" {
			d.service = t.service(name)
		}
		want, got := want[name], got[name]
		both := maps.Clone(want)
		maps.Copy(both, got)
		for _, key := range slices.Sorted(maps.Keys(both)) {
			d.aspect, d.subject, _ = strings.Cut(key, " ")
			d.want, d.got = cmp.Or(want[key], absent), cmp.Or(got[key], absent)
			if d.want != d.got && (!oneOf(d.aspect, fileAspects...) || want["file "+d.subject] == got["file "+d.subject]) {
				found = append(found, d)
			}
		}
	}
	return found
}

// each calls f for all sides at once.
func each(sides []*side, f func(int, *side)) {
	var running sync.WaitGroup
	for i, s := range sides {
		running.Go(func() { f(i, s) })
	}
	running.Wait()
}

func oneOf[T comparable](value T, choices ...T) bool { return slices.Contains(choices, value) }
