package variables

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
)

func TestUpReplacesOnlyTheVariablesOfDotEnv(t *testing.T) {
	type values = map[string]string
	set := Set{Values: map[string]Value{"EARLIER": {Text: "1"}}}
	for i, step := range []struct {
		dotEnv     bool
		set, want  values
		overridden []string
	}{
		{true, nil, values{"EARLIER": "1"}, nil},
		{true, values{"A": "1", "B": "1", "C": "1"}, values{"A": "1", "B": "1", "C": "1"}, nil},
		{false, values{"A": "2", "KEY": "2"}, values{"A": "2", "B": "1", "C": "1", "KEY": "2"}, nil},
		{true, values{"A": "1", "B": "3", "D": "3"}, values{"A": "2", "B": "3", "D": "3", "KEY": "2"}, []string{"A"}},
		{false, values{"D": "3"}, values{"A": "2", "B": "3", "D": "3", "KEY": "2"}, nil},
		{true, nil, values{"A": "2", "D": "3", "KEY": "2"}, nil},
	} {
		next, err := set.Apply(control.VariablesRequest{Set: step.set, DotEnv: step.dotEnv}, "ana", time.Time{})
		if next.Summary != "" { // otherwise the manager stores nothing
			set = next
		}
		got := values{}
		for name, value := range set.Values {
			got[name] = value.Text
		}
		if err != nil || !maps.Equal(got, step.want) || !slices.Equal(set.Overridden(step.set), step.overridden) {
			t.Fatalf("step %d: got %v, overridden %v, error %v; want %v", i, got, set.Overridden(step.set), err, step.want)
		}
	}
}
