package network

import (
	"testing"
	"time"
)

// BenchmarkLook measures what it takes to find that nothing differs on a node with
// a hundred containers, in processor time.
func BenchmarkLook(b *testing.B) {
	m := newCluster(b, 2)
	m.addManyServices(0, 1)
	m.config.Endpoints = manyClients(1)
	m.lab.config = m.partOf(0)
	m.receive(100)
	var turn roundRobin
	for name, look := range map[string]func() error{
		"in turn":    func() error { _, err := m.network.checkPart(b.Context(), turn.next, mapCheckInterval); return err },
		"everything": func() error { _, err := m.network.Check(b.Context()); return err },
		"host":       func() error { return m.network.kernel.refresh(b.Context(), []string{""}, m.network.want) },
	} {
		b.Run(name, func(b *testing.B) {
			before := processorTime()
			for b.Loop() {
				check(b, look())
			}
			b.ReportMetric(float64((processorTime()-before)/time.Microsecond)/1000/float64(b.N), "cpu-ms/op")
		})
	}
}
