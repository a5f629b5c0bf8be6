package store

import (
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
