package network

import (
	"fmt"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

// TestWhatMapsLeadToIsThereBeforeAndAfter: packets are on their way while a service
// gets another number of backends. Each transaction is in effect before the next.
func TestWhatMapsLeadToIsThereBeforeAndAfter(t *testing.T) {
	name := tableName{"ip", "gitswarm_gs"}
	of := func(backends int) *table {
		table := hostTable(ip4)
		f := front{port: swarm.Port{Target: 80, Published: 8080}}
		for i := range backends {
			f.add(ip4, fmt.Sprintf("10.0.0.%d", i+1), f.port.Target)
		}
		table.distribute(ip4, "", "tcp . 8080", f.backends)
		return table
	}
	for _, test := range []struct{ from, to int }{{2, 3}, {3, 2}, {3, 1}} {
		number, current := 0, &transaction{made: map[tableName]bool{}}
		at := map[string]int{}
		for _, c := range diffTable(name, of(test.to), of(test.from)) {
			if current.apart(c) {
				number, current = number+1, &transaction{made: map[tableName]bool{}}
				current.apart(c)
			}
			switch c := c.(type) {
			case setRules:
				if len(c.rules) > 0 {
					at["chain"] = number
				}
			case addElements:
				at["add "+c.name] = number
			case delElements:
				at["delete "+c.name] = number
			}
		}
		if at["chain"] >= at["add ports"] {
			t.Errorf("from %d backends to %d: the map leads to a chain of its own transaction: %v", test.from, test.to, at)
		}
		if at["delete ports"] != at["add ports"] {
			t.Errorf("from %d backends to %d: for a while the port leads nowhere: %v", test.from, test.to, at)
		}
		if gone, shrinks := at["delete backends"]; shrinks != (test.to < test.from) || shrinks && gone <= at["add ports"] {
			t.Errorf("from %d backends to %d: those that go were still led to: %v", test.from, test.to, at)
		}
	}
}
