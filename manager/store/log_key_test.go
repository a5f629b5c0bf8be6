package store

import (
	"fmt"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func acceptWithLogKeys(stack AcceptStack) Command {
	return Command{AcceptStacks: &AcceptStacks{Stacks: []AcceptStack{stack}, LogKeys: true}}
}

func TestLogsFollowARenamedStackAndNotItsName(t *testing.T) {
	created := map[string]Command{
		"new stack":                   acceptWithLogKeys(AcceptStack{Name: "shop", Head: revision("1")}),
		"stack of an earlier release": acceptAll(AcceptStack{Name: "shop", Head: revision("1")}),
	}
	for name, create := range created {
		for how, transfer := range map[string]*swarm.Transfer{"without volumes": nil, "with a transfer": {From: "shop"}} {
			t.Run(name+" "+how, func(t *testing.T) {
				l := newLog(t)
				l.do(create)
				key := l.stack("shop").LogOwner().Key

				l.do(acceptWithLogKeys(AcceptStack{Name: "store", Was: "shop", Transfer: transfer, Head: revision("2")}))
				l.do(acceptWithLogKeys(AcceptStack{Name: "shop", Head: revision("3")}))
				if got := l.stack("store").LogOwner().Key; got != key {
					t.Errorf("the renamed stack has the key %q, want %q", got, key)
				}
				if got := l.stack("shop").LogOwner().Key; got == key {
					t.Errorf("a later stack of the same name has the key %q too", got)
				}
			})
		}
	}
}

func TestAStackKeepsTheNewestRenameOfEachService(t *testing.T) {
	l := newLog(t)
	l.do(acceptAll(AcceptStack{Name: "shop", Head: revision("1")}))
	rename := func(from, to string) []swarm.ServiceRename {
		l.do(Command{Decide: &Decide{
			Decision:       swarm.Decision{Stack: "shop", Version: l.stack("shop").Version},
			ServiceRenames: []swarm.ServiceRename{{From: from, To: to}},
		}})
		return l.stack("shop").ServiceRenames
	}
	rename("web", "front")
	rename("db", "pg")
	if got := fmt.Sprint(rename("web", "app")); got != "[{web app} {db pg}]" {
		t.Errorf("got the renames %s", got)
	}
	for i := range maxServiceRenames {
		rename(fmt.Sprint("v", i), fmt.Sprint("v", i+1))
	}
	if got := l.stack("shop").ServiceRenames; len(got) != maxServiceRenames || got[len(got)-1].From != "v0" {
		t.Errorf("got %v, want the last %d renames", got, maxServiceRenames)
	}
}
