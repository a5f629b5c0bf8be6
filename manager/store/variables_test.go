package store

import (
	"errors"
	"testing"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestVariablesThatAreSetDuringAFailingChangeAreDeployedAlone(t *testing.T) {
	const bad, badAndGood, good = swarm.Digest("sha256:bad"), swarm.Digest("sha256:both"), swarm.Digest("sha256:good")
	l := newLog(t)
	set := func(previous, next swarm.Digest) {
		l.do(Command{Change: &changelog.Request{}, PutVariables: &PutVariables{Stack: "shop", Previous: previous, Content: next}})
	}
	render := func(variables swarm.Digest) Command {
		head := swarm.Rendered{Revision: "main@sha1:1", Content: "content of " + variables, Variables: variables}
		return acceptAll(AcceptStack{Name: "shop", Head: head, Version: l.stack("shop").Version})
	}
	l.do(acceptAll(AcceptStack{Name: "shop", Head: revision("1")}))
	set("", bad)
	l.do(render(bad))
	set(bad, badAndGood)
	change, outdated := l.view().LastChange(), render(badAndGood)

	turn := l.decide(swarm.Decision{})
	turn.Decide.Variables = &FollowVariables{Previous: badAndGood, Content: good}
	l.do(turn)
	if err := l.try(outdated); !errors.Is(err, ErrStale) {
		t.Errorf("a revision with the values that were taken back: got %v, want ErrStale", err)
	}
	l.do(render(good))
	got, _ := l.view().Change(change)
	if part := got.Part("shop"); part.State.Outcome.Final() || part.To != l.stack("shop").Accepted {
		t.Errorf("the later change is %+v, want it to deploy %+v", part, l.stack("shop").Accepted)
	}
}
