package compose

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
)

// A report groups the findings of all trials.
type report struct {
	t     *testing.T
	table map[string]row

	mu             sync.Mutex
	trials, failed int
	explained      map[string]int // projects, by decision
	groups         map[string]*group
}

type group struct {
	seeds   []uint64
	example string
}

func newReport(t *testing.T) *report {
	return &report{t: t, table: readTable(), explained: map[string]int{}, groups: map[string]*group{}}
}

func (r *report) add(t *trial) {
	r.mu.Lock()
	defer r.mu.Unlock()
	used, failed := map[string]bool{}, false
	for _, d := range t.differences {
		kind, id := d.kind(), t.decisionFor(d)
		row, documented := r.table[id]
		switch {
		case !documented || !row.covers(d.way):
		case row.named && !slices.Contains(t.named, id):
			kind = "validate does not name " + id
		default:
			used[id] = true
			continue
		}
		if r.groups[kind] == nil {
			r.groups[kind] = &group{example: fmt.Sprintf("seed %d, %s", t.seed, d)}
		}
		if g := r.groups[kind]; !slices.Contains(g.seeds, t.seed) {
			g.seeds = append(g.seeds, t.seed)
		}
		if failed = true; *projectsFlag == 1 || d.aspect == "outcome" { // failed commands have many causes
			fmt.Printf("seed %d, %s: %s\n", t.seed, d.way, d)
		}
	}
	for id := range used {
		r.explained[id]++
	}
	if failed {
		r.failed++
	}
	if r.trials++; r.trials%20 == 0 {
		fmt.Printf("%d projects, %d with findings\n", r.trials, r.failed)
	}
}

// kind is the same for differences that probably have the same cause.
func (d difference) kind() string {
	kind := d.way + ": " + d.aspect
	switch {
	case d.aspect == "outcome":
		return kind + " of " + d.step
	case d.isFile() && strings.HasPrefix(path.Base(d.subject), markPrefix):
		kind += " written by a container"
	}
	if d.isFile() {
		kind += " in " + string(d.mount().kind)
	}
	if d.got == absent {
		kind += " is missing"
	} else if d.want == absent {
		kind += " is unexpected"
	}
	return kind
}

func (d difference) String() string {
	where := d.step
	if d.service != nil {
		where += ", " + d.service.name
	}
	if d.aspect == "outcome" {
		return where + ": " + strings.ReplaceAll(strings.TrimSpace(d.got), "\n", "\n    ")
	}
	return fmt.Sprintf("%s: %s\n    Docker Compose: %s\n    gitswarm:       %s", where, strings.TrimSpace(d.aspect+" "+d.subject), d.want, d.got)
}

func (r *report) print() {
	for _, id := range slices.Sorted(maps.Keys(r.table)) {
		fmt.Printf("%5d  %s\n", r.explained[id], id)
	}
	for _, kind := range slices.Sorted(maps.Keys(r.groups)) {
		g := r.groups[kind]
		slices.Sort(g.seeds)
		fmt.Printf("\n%s: %d projects, seeds %d\n  %s\n", kind, len(g.seeds), g.seeds[:min(len(g.seeds), 8)], g.example)
	}
	if fmt.Printf("\n%d of %d projects have no undocumented difference\n", r.trials-r.failed, r.trials); r.failed > 0 {
		r.t.Fail()
	}
}
