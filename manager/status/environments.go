package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// SourcesIn returns the sources that an environment's name selects. It fails if there are none.
func SourcesIn(sources []Source, environment string) ([]Source, error) {
	named := func(name string) []Source {
		return slices.DeleteFunc(slices.Clone(sources), func(s Source) bool { return !strings.EqualFold(s.Environment, name) })
	}
	found := named(environment)
	if len(found) == 0 && strings.EqualFold(environment, swarm.Production) {
		found = named("")
	}
	if len(found) > 0 {
		return found, nil
	}
	var names []string
	for _, source := range sources {
		names = append(names, cmp.Or(source.Environment, swarm.Production))
	}
	slices.Sort(names)
	return nil, fmt.Errorf("environment %q not found (available: %s); to add it, list it in gitswarm.yaml and run `gitswarm source add --env NAME`",
		environment, cmp.Or(strings.Join(slices.Compact(names), ", "), "none"))
}

// SourceLabel names a source in messages: "staging (src-85d9362f)".
func SourceLabel(id, environment string) string {
	if environment == "" {
		return id
	}
	return environment + " (" + id + ")"
}

// SourceFlag returns the flag that selects one of the sources, by its environment if that is unambiguous.
func SourceFlag(sources []swarm.Source, source swarm.Source) string {
	name := source.EnvironmentName()
	if name == "" || slices.ContainsFunc(sources, func(s swarm.Source) bool { return s.ID != source.ID && s.EnvironmentName() == name }) {
		return "--source " + string(source.ID)
	}
	return "--env " + name
}

// SourceChoices lists the flags that select each of the sources.
func SourceChoices(sources []swarm.Source) string {
	var flags []string
	for _, source := range sources {
		flags = append(flags, SourceFlag(sources, source))
	}
	slices.Sort(flags)
	return strings.Join(flags, " or ")
}

// EnvironmentOf returns the environment of a source, or "" if it has none.
func (s Snapshot) EnvironmentOf(id swarm.SourceID) string {
	source, _ := s.source(id)
	return source.EnvironmentName()
}

// SameEnvironment reports whether two stacks belong to the same environment. Each preview is one of its own.
func (s Snapshot) SameEnvironment(a, b swarm.StackRecord) bool {
	if a.Preview != nil && b.Preview != nil {
		return a.Of() == b.Of() && a.Preview.Name == b.Preview.Name
	}
	name := func(r swarm.StackRecord) string { return cmp.Or(s.EnvironmentOf(r.Source), swarm.Production) }
	return a.Preview == nil && b.Preview == nil && strings.EqualFold(name(a), name(b))
}

// planCommand is suggested for a stack, and needs a flag if there are several sources.
const planCommand = "gitswarm plan"

// nameEnvironment makes a problem and its suggested command refer to the environment.
func (s Snapshot) nameEnvironment(p *Problem) {
	if source, ok := s.source(swarm.SourceID(p.Subject)); ok {
		p.Environment = source.EnvironmentName()
		p.Command = strings.Replace(p.Command, p.Subject, strings.TrimPrefix(SourceFlag(s.Sources, source), "--source "), 1)
	}
	if p.Command == planCommand && (len(s.Sources) > 1 || s.Restricted) {
		record, _ := s.Record(swarm.StackName(p.Subject))
		if source, ok := s.source(record.Source); ok {
			p.Command += " " + SourceFlag(s.Sources, source)
		}
	}
}
