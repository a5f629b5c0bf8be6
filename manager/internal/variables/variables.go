// Package variables defines the stored variables of a stack and how a request changes them. It
// neither stores nor deploys them.
package variables

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/envfile"
	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/internal/util/prose"
)

const (
	maxVariables  = 1000
	maxNameLength = 255
	maxValueBytes = 64 << 10 // Linux limits one environment entry to 128 KiB
)

// validName follows Compose's .env files. A bounded repetition of Unicode classes would compile to
// megabytes, so the length is checked separately.
var validName = lazyregexp.New(`^[\pL\pN_.\[\]-]+$`)

// A Set is one version of a stack's variables. Like a commit, it is immutable and describes the
// change that produced it.
type Set struct {
	Values  map[string]Value `cbor:"1,keyasint,omitempty"`
	Summary string           `cbor:"2,keyasint,omitempty"`
	By      string           `cbor:"3,keyasint,omitempty"`
	At      time.Time        `cbor:"4,keyasint,omitzero"`

	Repeated bool `cbor:"5,keyasint,omitempty"` // it has the values of its predecessor, which were not deployed

	Followed bool `cbor:"520,keyasint,omitempty"` // it results from Follow, not from a request

	// Generate lists the variables that may be generated although the stack has data, sorted.
	Generate []string `cbor:"530,keyasint,omitempty"`
}

// A Value is one variable.
type Value struct {
	Text    string    `cbor:"1,keyasint,omitempty"`
	Exposed bool      `cbor:"2,keyasint,omitempty"` // by `env expose`
	By      string    `cbor:"3,keyasint,omitempty"`
	At      time.Time `cbor:"4,keyasint,omitzero"`
	Origin  Origin    `cbor:"5,keyasint,omitempty"`
}

// Origin records how a variable was stored. It is zero for one that an earlier version stored.
type Origin uint8

// The origins of a variable.
const (
	FromDotEnv  Origin = iota + 1 // by `gitswarm up`, which removes it when the file no longer has it
	FromCommand                   // by `gitswarm var`; it overrides the file
)

// Apply returns the set after a request. Its Summary is empty if nothing changed. Errors never quote
// a value or an invalid name, which may be a misplaced value.
func (s Set) Apply(request control.VariablesRequest, by string, now time.Time) (Set, error) {
	values := map[string]Value{}
	maps.Copy(values, s.Values)
	if request.Replace {
		maps.DeleteFunc(values, func(name string, _ Value) bool { return !slices.Contains(request.Keep, name) })
	}
	origin := FromCommand
	if request.DotEnv {
		origin = FromDotEnv
		maps.DeleteFunc(values, func(_ string, v Value) bool { return v.Origin == FromDotEnv || v.Origin == 0 && request.Set != nil })
	}
	for name, text := range request.Set {
		value, exists := s.Values[name]
		if request.DotEnv && value.Origin == FromCommand {
			continue
		}
		if !exists || value.Text != text {
			value.Text, value.By, value.At = text, by, now
		}
		value.Origin = origin
		values[name] = value
	}
	named := slices.Concat(request.Remove, request.Expose, request.Generate)
	for _, name := range slices.AppendSeq(named, maps.Keys(request.Set)) {
		if utf8.RuneCountInString(name) > maxNameLength || !validName.MatchString(name) {
			return Set{}, errors.New("a variable has an invalid name; use up to 255 letters, digits and underscores")
		}
		_, exists := values[name]
		switch withdrawn := slices.Contains(s.Generate, name) && !slices.Contains(request.Expose, name); {
		case exists && slices.Contains(request.Generate, name):
			return Set{}, fmt.Errorf("variable %s is set, so it would not be generated; remove it first with `gitswarm var rm`", name)
		case !exists && !withdrawn && (!slices.Contains(request.Generate, name) || slices.Contains(request.Expose, name)):
			return Set{}, fmt.Errorf("variable %s is not stored; run `gitswarm var ls` to list the variables", name)
		}
	}
	for _, name := range request.Expose {
		value := values[name]
		value.Exposed = true
		values[name] = value
	}
	for _, name := range request.Remove {
		delete(values, name)
	}
	next := s.With(values, by, now)
	next.allowGenerating(request)
	return next, next.checkLimits()
}

// allowGenerating updates Generate and the summary. A permission ends when the variable is set or removed.
func (s *Set) allowGenerating(request control.VariablesRequest) {
	before := s.Generate
	s.Generate = slices.DeleteFunc(slices.Clone(before), func(name string) bool {
		_, set := s.Values[name]
		return set || request.Replace || slices.Contains(request.Remove, name)
	})
	s.Generate = slices.Compact(slices.Sorted(slices.Values(append(s.Generate, request.Generate...))))
	added := slices.DeleteFunc(slices.Clone(s.Generate), func(name string) bool { return slices.Contains(before, name) })
	switch {
	case len(added) > 0:
		s.Summary = strings.TrimPrefix(s.Summary+"; allowed generating "+List(added), "; ")
	case len(s.Generate) < len(before) && s.Summary == "":
		s.Summary = "withdrew the permission to generate variables"
	}
}

// Change is Apply for a stack whose revisions have the deployed sets, which differ from the stored one during a
// rollout and after a failure. A request for what is stored already is a change as long as one of them lacks it.
func (s Set) Change(request control.VariablesRequest, deployed []Set, by string, now time.Time) (Set, error) {
	var undeployed []string
	for _, other := range deployed {
		undeployed = append(undeployed, s.Differences(other)...)
	}
	slices.Sort(undeployed)
	undeployed = slices.DeleteFunc(slices.Compact(undeployed), func(name string) bool {
		_, set := request.Set[name]
		return !set && !request.Replace && !slices.Contains(request.Remove, name)
	})
	request.Remove = slices.DeleteFunc(slices.Clone(request.Remove), func(name string) bool {
		_, stored := s.Values[name]
		_, set := request.Set[name]
		return !stored && !set && slices.Contains(undeployed, name)
	})
	next, err := s.Apply(request, by, now)
	if err == nil && next.Summary == "" && len(undeployed) > 0 {
		next.Summary, next.Repeated = "repeated the change of "+List(undeployed), true
	}
	return next, err
}

// Follow returns the set with the values of target for the variables that a revision uses, unless they have been set
// since all of the sets in left. Its Summary is empty if nothing changed.
func (s Set) Follow(target Set, left []Set, uses func(name string) bool, now time.Time) Set {
	values := map[string]Value{}
	maps.Copy(values, s.Values)
	for _, name := range s.Differences(target) {
		if !uses(name) || !slices.ContainsFunc(left, func(other Set) bool { return s.agrees(other, name) }) {
			continue
		}
		if value, exists := target.Values[name]; exists {
			values[name] = value
		} else {
			delete(values, name)
		}
	}
	next := s.With(values, "", now)
	next.Followed = true
	return next
}

// Equal reports whether two sets differ at most in who has changed them and when.
func (s Set) Equal(other Set) bool {
	return slices.Equal(s.Generate, other.Generate) && maps.EqualFunc(s.Values, other.Values, func(a, b Value) bool {
		return a.Text == b.Text && a.Exposed == b.Exposed && a.Origin == b.Origin
	})
}

// agrees reports whether two sets have the same value for a variable, or none.
func (s Set) agrees(other Set, name string) bool {
	ours, weHave := s.Values[name]
	theirs, theyHave := other.Values[name]
	return weHave == theyHave && ours.Text == theirs.Text
}

// Differences returns the variables that only one of two sets has or whose values differ, sorted.
func (s Set) Differences(other Set) []string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(s.Values)), maps.Keys(other.Values))
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return s.agrees(other, name) })
}

func (s Set) checkLimits() error {
	values, size := s.Values, 0
	for _, name := range slices.Sorted(maps.Keys(values)) {
		text := values[name].Text
		if len(text) > maxValueBytes || strings.ContainsRune(text, 0) {
			return fmt.Errorf("variable %s is binary or larger than %d KiB; store it with `gitswarm secret set`", name, maxValueBytes>>10)
		}
		size += len(name) + len(text)
	}
	if len(values)+len(s.Generate) > maxVariables || size > envfile.MaxBytes {
		return fmt.Errorf("a stack can store at most %d variables and %d KiB; commit those that are not secret", maxVariables, envfile.MaxBytes>>10)
	}
	return nil
}

// With returns the successor of s that has the given values. Its Summary is empty if they are equal.
func (s Set) With(values map[string]Value, by string, now time.Time) Set {
	changes := map[string][]string{}
	for name, value := range values {
		switch old, existed := s.Values[name]; {
		case !existed, old.Text != value.Text, old.Exposed && !value.Exposed, old.Origin == FromDotEnv && value.Origin == FromCommand:
			changes["set"] = append(changes["set"], name)
		case old.Exposed != value.Exposed:
			changes["exposed"] = append(changes["exposed"], name)
		}
	}
	for name := range s.Values {
		if _, stays := values[name]; !stays {
			changes["removed"] = append(changes["removed"], name)
		}
	}
	var parts []string
	for _, verb := range []string{"set", "exposed", "removed"} {
		if names := changes[verb]; len(names) > 0 {
			parts = append(parts, verb+" "+List(names))
		}
	}
	return Set{Values: values, Summary: strings.Join(parts, "; "), By: by, At: now, Generate: s.Generate}
}

// List names variables for a summary, as in "variables A, B". It sorts names.
func List(names []string) string {
	const limit = 5
	slices.Sort(names)
	if len(names) == 1 {
		return "variable " + names[0]
	}
	return "variables " + prose.List(names, limit)
}

// Overridden returns the variables of a .env file that have another value in the set, sorted.
func (s Set) Overridden(file map[string]string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(file)), func(name string) bool {
		value, stored := s.Values[name]
		return !stored || value.Text == file[name]
	})
}

// Public reports whether a variable may be used in keys that the cluster shows, such as image. The
// use is reviewed if the deployed branch has it, and not just a pull request.
func (s Set) Public(name string, reviewed bool) bool {
	value := s.Values[name]
	return value.Exposed || value.Text == "" || reviewed && !envfile.Sensitive(name, value.Text)
}
