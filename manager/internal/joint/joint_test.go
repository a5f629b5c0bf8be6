package joint

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// move is a database on its way from shop to db, in a commit that also updates blog.
type move struct {
	shop, db, blog *Part
	obstacle       string
	irreversible   bool
	overdue        bool
	preflights     int
	pulling        bool
	pullErr        error
}

func (m *move) Preflight(p *Part) Preflight {
	if m.preflights++; p != m.db {
		return Preflight{}
	}
	return Preflight{FailsNow: m.obstacle != "", Obstacle: m.obstacle}
}

func (m *move) Pull(p *Part) (bool, error) {
	if p != m.db {
		return true, nil
	}
	return !m.pulling, m.pullErr
}

func (m *move) CanReturn(*Part, []*Part) bool { return !m.irreversible }

func (m *move) Overdue(*Part) bool { return m.overdue }

func (m *move) stall() {
	m.release()
	m.shop.Stopped, m.db.Idle, m.overdue = true, true, true
}

func newMove() *move {
	part := func(name swarm.StackName) *Part {
		return &Part{StackRecord: swarm.StackRecord{
			Name: name, Accepted: swarm.Rendered{Content: "new"}, Joint: swarm.Joint{Commits: []swarm.Revision{"move"}},
		}}
	}
	m := &move{shop: part("shop"), db: part("db"), blog: part("blog")}
	m.shop.Gives, m.db.Takes = []Item{{Data: "shop/pg"}}, []Item{{Data: "shop/pg"}}
	m.shop.Joint.Waits, m.db.Runs, m.db.Rollout.Phase = true, true, swarm.PhaseWaiting
	has(m.shop, swarm.ProblemHeld)
	return m
}

func has(p *Part, kind swarm.ProblemKind) { p.Problem = &swarm.Problem{Kind: kind} }

func (m *move) release() {
	m.shop.Problem, m.shop.Healthy, m.shop.Gave = nil, m.shop.Accepted, true
	m.shop.Joint.Waits, m.shop.Joint.From.Content = false, "old"
}

func (m *move) crash() {
	m.release()
	m.db.Rollout.Phase, m.db.Quarantine = swarm.PhaseFailed, []swarm.Quarantined{{Content: "new"}}
}

func (m *move) pause() {
	m.crash()
	m.db.Rollout.Phase = swarm.PhasePaused
}

func (m *move) suspend() {
	m.stall()
	m.db.Suspended, m.db.Idle, m.db.Unserved, m.db.Rollout.To = "ana", false, m.db.Takes, m.db.Accepted
}

func (m *move) decide() string {
	verdicts := Decide([]*Part{m.blog, m.db, m.shop}, m)
	shop, db := verdicts["shop"], verdicts["db"]
	var words []string
	say := func(word string, applies bool) {
		if applies {
			words = append(words, word)
		}
	}
	if shop.Hold != nil {
		say("held("+string(shop.Hold.Hold.After)+")", true)
		say("blocked", shop.Hold.Hold.Blocked && !shop.Hold.Hold.Failed)
		say("failed", shop.Hold.Hold.Failed)
	}
	say("first", shop.SkipsOrder)
	say("returns", len(shop.ReturnsFrom) > 0)
	say("done", len(shop.Joint.Commits) == 0)
	say("paused", shop.Joint.StalledBy != "")
	say("withdraws", db.Withdraws)
	say("stalled", db.Joint.StalledBy != "")
	return strings.Join(words, " ")
}

func TestVerdicts(t *testing.T) {
	expedited := &swarm.Gate{Expedited: true}
	for name, test := range map[string]struct {
		change func(*move)
		want   string
	}{
		"all are prepared":     {func(*move) {}, ""},
		"building":             {func(m *move) { has(m.db, swarm.ProblemBuilding) }, "held()"},
		"build failed":         {func(m *move) { has(m.db, swarm.ProblemBuildFailed) }, "held(db) failed"},
		"image missing":        {func(m *move) { has(m.db, swarm.ProblemWaiting) }, "held(db)"},
		"pulling":              {func(m *move) { m.pulling = true }, "held()"},
		"pull fails":           {func(m *move) { m.pulling, m.pullErr = true, io.EOF }, "held(db)"},
		"expedited, pulling":   {func(m *move) { m.shop.Gate, m.pulling = expedited, true }, "held()"},
		"unapproved":           {func(m *move) { has(m.db, swarm.ProblemApproval) }, "held(db) blocked"},
		"no capacity":          {func(m *move) { m.obstacle = "no memory" }, "held(db)"},
		"receiver suspended":   {func(m *move) { m.db.Suspended = "ana" }, "held(db) blocked"},
		"sibling suspended":    {func(m *move) { m.blog.Suspended = "ana" }, ""},
		"sibling refused":      {func(m *move) { has(m.blog, swarm.ProblemLoad) }, "held(blog) failed stalled"},
		"other commit":         {func(m *move) { has(m.blog, swarm.ProblemLoad); m.blog.Joint.Commits[0] = "x" }, ""},
		"network in use":       {func(m *move) { has(m.blog, swarm.ProblemWaiting); m.blog.Joint.Passive = true }, ""},
		"both are held":        {func(m *move) { has(m.db, swarm.ProblemHeld); m.db.Joint.Waits = true }, ""},
		"after receiver":       {func(m *move) { m.shop.After = []swarm.StackName{"db"} }, "first"},
		"after sibling":        {func(m *move) { m.shop.After = []swarm.StackName{"blog"} }, ""},
		"after domain":         {func(m *move) { m.shop.After, m.blog.Rollout.Handover.Peer = []swarm.StackName{"blog"}, "shop" }, "first"},
		"expedited":            {func(m *move) { m.shop.Gate = expedited; has(m.blog, swarm.ProblemBuilding) }, ""},
		"expedited too soon":   {func(m *move) { m.shop.Gate = expedited; has(m.db, swarm.ProblemBuilding) }, "held()"},
		"released":             {(*move).release, ""},
		"receiver healthy":     {func(m *move) { m.release(); m.db.Healthy = m.db.Accepted }, "done"},
		"sibling fails late":   {func(m *move) { m.release(); has(m.blog, swarm.ProblemLoad) }, ""},
		"receiver crashes":     {(*move).crash, "withdraws"},
		"receiver stopping":    {func(m *move) { m.crash(); m.db.Joint.Withdrawn = true }, ""},
		"receiver stopped":     {func(m *move) { m.crash(); m.db.Joint.Withdrawn, m.db.Runs = true, false }, "held(db) failed returns"},
		"receiver retried":     {func(m *move) { m.crash(); m.db.Quarantine = nil }, ""},
		"receiver paused":      {(*move).pause, "paused"},
		"paused, irreversible": {func(m *move) { m.pause(); m.irreversible = true }, "done"},
		"paused and stopped":   {func(m *move) { m.pause(); m.db.Stop.At = time.Unix(1, 0) }, "withdraws"},
		"suspended, idle":      {func(m *move) { m.suspend(); m.db.Idle, m.overdue = true, false }, "withdraws"},
		"suspended, starting":  {func(m *move) { m.suspend(); m.overdue = false }, ""},
		"suspended, overdue":   {(*move).suspend, "withdraws"},
		"suspended, serving":   {func(m *move) { m.suspend(); m.db.Unserved = nil }, ""},
		"suspended, pauses":    {func(m *move) { m.suspend(); m.db.Pauses = true }, ""},
		"receiver's turn":      {func(m *move) { has(m.db, swarm.ProblemHeld); m.db.Rules.After = "blog" }, "held(db)"},
		"receiver waits":       {func(m *move) { m.stall(); m.overdue = false }, ""},
		"giver still runs":     {func(m *move) { m.stall(); m.shop.Stopped = false }, ""},
		"receiver overdue":     {(*move).stall, "withdraws"},
		"fix is overdue":       {func(m *move) { m.stall(); m.crash(); m.db.Idle = false; has(m.db, swarm.ProblemWaiting) }, "withdraws"},
		"rollback fails":       {func(m *move) { m.crash(); m.db.Healthy.Content = "old" }, "withdraws"},
		"a writer is left":     {func(m *move) { m.crash(); m.db.Healthy.Content, m.db.Keeps = "old", true }, "paused"},
		"irreversible":         {func(m *move) { m.crash(); m.irreversible = true }, "done"},
	} {
		m := newMove()
		test.change(m)
		if got := m.decide(); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestGiversShareThePreflightChecks(t *testing.T) {
	m, parts := newMove(), make([]*Part, 1000)
	for i := range parts {
		parts[i] = new(*m.shop)
		parts[i].Name = swarm.StackName(fmt.Sprint("shop", i))
	}
	if Decide(parts, m); m.preflights != len(parts) {
		t.Errorf("%d stacks took %d checks", len(parts), m.preflights)
	}
}
