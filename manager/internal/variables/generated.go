package variables

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/generate"
)

// Generated holds the generated variables of a stack, by name. A value never changes. One that the user
// sets overrides it without replacing it.
type Generated map[string]GeneratedValue

// A GeneratedValue is a variable that a stack declares as generated, or once did.
type GeneratedValue struct {
	Text       string    `cbor:"1,keyasint,omitempty"` // empty as long as none was needed
	At         time.Time `cbor:"2,keyasint,omitzero"`
	Shared     bool      `cbor:"3,keyasint,omitempty"`
	Undeclared bool      `cbor:"4,keyasint,omitempty"` // it is kept for earlier revisions and their data
}

// Texts returns the values that exist.
func (g Generated) Texts() map[string]string {
	texts := map[string]string{}
	for name, value := range g {
		if value.Text != "" {
			texts[name] = value.Text
		}
	}
	return texts
}

// Declared returns the variables that the stack declared when it was last loaded, sorted.
func (g Generated) Declared() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(g)), func(name string) bool { return g[name].Undeclared })
}

// Declare returns the variables after a revision with the given declarations. It keeps every value.
func (g Generated) Declare(declared []generate.Declaration) Generated {
	next := Generated{}
	for name, value := range g {
		if value.Undeclared = true; value.Text != "" {
			next[name] = value
		}
	}
	for _, d := range declared {
		next[d.Name] = GeneratedValue{Text: g[d.Name].Text, At: g[d.Name].At, Shared: d.Shared}
	}
	return next
}

// Or returns the variables with those of other added, where they have no value.
func (g Generated) Or(other Generated) Generated {
	merged := Generated{}
	maps.Copy(merged, other)
	for name, value := range g {
		if value.Text != "" || merged[name].Text == "" {
			merged[name] = value
		}
	}
	return merged
}

// Lookup returns the value that a stack gets: the one in the set, or else the generated one.
func (g Generated) Lookup(set Set, name string) (string, bool) {
	if value, isSet := set.Values[name]; isSet {
		return value.Text, true
	}
	return g[name].Text, g[name].Text != ""
}

// Split returns the generated values that a request removes, and what it asks of the set. It refuses a
// request that would lose a value which a deployed stack declares.
func (g Generated) Split(request control.VariablesRequest, set Set, deployed bool) (rest control.VariablesRequest, removed []string, _ error) {
	onlyGenerated := func(name string) bool {
		_, isSet := set.Values[name]
		_, becomesSet := request.Set[name]
		return !isSet && !becomesSet && g[name].Text != ""
	}
	if i := slices.IndexFunc(request.Expose, onlyGenerated); i >= 0 {
		return rest, nil, fmt.Errorf("variable %s is generated, and generated values are always secret", request.Expose[i])
	}
	if i := slices.IndexFunc(request.Generate, onlyGenerated); i >= 0 {
		return rest, nil, fmt.Errorf("variable %s has been generated already; read it with `gitswarm var get`, or override it with a value", request.Generate[i])
	}
	rest = request
	rest.Remove, rest.Keep = nil, g.Declared() // a password that was rotated has no other copy either
	for _, name := range request.Remove {
		if !onlyGenerated(name) || slices.Contains(set.Generate, name) {
			rest.Remove = append(rest.Remove, name)
		}
		if !onlyGenerated(name) {
			continue
		}
		if deployed && !g[name].Undeclared {
			return rest, nil, fmt.Errorf("variable %s is generated, and the stack's data may depend on it; "+
				"override it with `gitswarm var set`, or first remove it from x-gitswarm.generate", name)
		}
		removed = append(removed, name)
	}
	return rest, removed, nil
}
