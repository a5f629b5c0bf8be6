package differential

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
)

// report counts results and groups similar findings.
type report struct {
	mu                                       sync.Mutex
	total, agreed, unstable, stalled, failed int
	valid, validRelayed                      int // exchanges that must succeed, and those that did in both references
	scenarios, decisions                     map[string]int
	findings, notes                          findings // only findings fail the test
}

// findings are grouped by title.
type findings map[string]*finding

type finding struct {
	seeds   []uint64
	example string // the shortest
}

func (fs findings) add(title, detail string, r result) {
	if defect := r.router.defect(); defect != "" {
		title += fmt.Sprintf(" (%s: %s)", r.router.scenario, defect)
	}
	example := detail + r.String()
	if fs[title] == nil {
		fs[title] = &finding{example: example}
	}
	f := fs[title]
	if f.seeds = append(f.seeds, r.router.seed); len(example) < len(f.example) {
		f.example = example
	}
}

func (fs findings) print(printf func(string, ...any)) {
	for _, title := range slices.Sorted(maps.Keys(fs)) {
		f := fs[title]
		slices.Sort(f.seeds)
		printf("%d × %s, first seeds %v\n%s", len(f.seeds), title, f.seeds[:min(len(f.seeds), 5)], f.example)
	}
}

func newReport() *report {
	return &report{scenarios: map[string]int{}, decisions: map[string]int{}, findings: findings{}, notes: findings{}}
}

func (p *report) add(r result) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.total++
	p.scenarios[r.router.scenario]++
	if r.nginx.outcome() == r.reverseProxy.outcome() {
		p.agreed++
	}
	if r.router.mustSucceed() {
		p.valid++
		if r.nginx.outcome() == relayed && r.reverseProxy.outcome() == relayed {
			p.validRelayed++
		}
	}
	if r.referenceHung() {
		p.stalled++
	}
	if r.unstable {
		p.unstable++
	}
	if len(r.violations)+len(r.unexplained) > 0 {
		p.failed++
	}
	for _, name := range r.decisions {
		p.decisions[name]++
	}
	for _, violation := range r.violations {
		p.findings.add(violation, "", r)
	}
	for _, d := range r.unexplained {
		values := fmt.Sprintf("gitswarm %.80q, references %.80q", d.got, d.want)
		if d.aspect == "outcome" {
			p.findings.add("outcome differs: "+values, "", r)
		} else {
			p.findings.add(d.aspect+" differs", values+"\n", r)
		}
	}
	p.addNotes(r)
}

func (p *report) addNotes(r result) {
	if *exchanges == 1 {
		p.notes.add("exchange", "", r)
	}
	if *showSplits && r.referenceHung() {
		p.notes.add("a reference hangs in scenario "+r.router.scenario, "", r)
	}
	if nginx, other := r.nginx.outcome(), r.reverseProxy.outcome(); *showSplits && nginx != other {
		p.notes.add(fmt.Sprintf("gitswarm %s, nginx %s, ReverseProxy %s", r.router.outcome(), nginx, other), "", r)
	}
}

func (p *report) print(t *testing.T) {
	p.notes.print(t.Logf)
	p.findings.print(t.Errorf)
	for _, s := range scenarios {
		t.Logf("%7d scenario: %s", p.scenarios[s.name], s.name)
	}
	for _, d := range decisions {
		t.Logf("%7d decision: %s", p.decisions[d.name], d.name)
	}
	t.Logf("%7d with the same outcome in both references", p.agreed)
	t.Logf("%7d with a difference that the references did not repeat", p.unstable)
	t.Logf("%7d checked only for invariants, because a reference hung", p.stalled)
	t.Logf("%7d exchanges from seed %d, %d with an unexplained difference or a violated invariant", p.total, *firstSeed, p.failed)
	if p.total == 0 {
		t.Errorf("No exchange belongs to scenario %q.", *only)
	}
	if *only == "" && p.total >= 500 && p.validRelayed < p.valid*9/10 {
		t.Errorf("The references relay only %d of %d valid exchanges. Find the cause with -splits.", p.validRelayed, p.valid)
	}
	if p.failed > 0 {
		t.Log("To repeat one exchange: make test-differential EXCHANGES=1 SEED=N")
	}
}
