package persistent

import (
	"maps"
	"math/rand/v2"
	"testing"

	"pgregory.net/rapid"
)

// TestMapMatchesBuiltinMap applies random changes and forks, and checks contents and Differences
// against a built-in map.
func TestMapMatchesBuiltinMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		keys := rapid.SampledFrom([]int{5, 50, 3000}).Draw(t, "keys")
		rng := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
		m, model := new(Map[int, int]), map[int]int{}
		for range rapid.IntRange(1, 5).Draw(t, "forks") {
			old, before := m, maps.Clone(model)
			m = m.Fork()
			for range rapid.IntRange(0, keys).Draw(t, "changes") {
				key, value := rng.IntN(keys), rng.IntN(3)
				if value == 0 {
					m.Remove(key)
					delete(model, key)
				} else {
					m.Set(key, value)
					model[key] = value
				}
			}
			if got := maps.Collect(m.All()); !maps.Equal(got, model) || m.Len() != len(model) {
				t.Fatalf("got %v, want %v", got, model)
			}
			if got := maps.Collect(old.All()); !maps.Equal(got, before) {
				t.Fatalf("original changed after fork: got %v, want %v", got, before)
			}
			removed, added := Differences(m, old)
			for _, e := range removed {
				if value, ok := before[e.Key]; !ok || value != e.Value {
					t.Fatalf("%v is reported as removed but was not in the original", e)
				}
				delete(before, e.Key)
			}
			for _, e := range added {
				before[e.Key] = e.Value
			}
			if !maps.Equal(before, model) {
				t.Fatalf("applying Differences gives %v, want %v", before, model)
			}
		}
	})
}
