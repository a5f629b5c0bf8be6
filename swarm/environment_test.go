package swarm

import (
	"testing"
	"time"
)

func TestHomeIsTheFirstEnvironmentAndIsNeverInherited(t *testing.T) {
	source := func(id SourceID, environment string, age int, separated string) Source {
		return Source{ID: id, Environment: environment, Created: time.Unix(int64(100-age), 0), Separated: separated}
	}
	staging, production := source("a", "staging", 2, "staging"), source("b", "production", 1, "production")
	for name, c := range map[string]struct {
		stored  Home
		sources []Source
		want    string
	}{
		"no source":                        {Home{}, nil, Production},
		"staging came first":               {Home{}, []Source{staging, production}, "staging"},
		"both are from an earlier release": {Home{}, []Source{source("a", "staging", 2, ""), source("b", "production", 1, "")}, Production},
		"its source was removed":           {Home{"production", "b"}, []Source{staging}, Production},
		"it was renamed":                   {Home{"production", "b"}, []Source{staging, source("b", "live", 1, "production")}, "live"},
	} {
		home := ClusterSettings{Home: c.stored}.HomeAmong(c.sources)
		if scope := home.ScopeOf(staging); home.Name != c.want || scope.Home != (c.want == "staging") {
			t.Errorf("%s: the home is %s, want %s; staging's scope is %+v", name, home.Name, c.want, scope)
		}
	}
}
