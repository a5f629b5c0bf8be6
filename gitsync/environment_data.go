package gitsync

import (
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/internal/seeding"
	"github.com/gitswarm/gitswarm/internal/util/cron"
	"github.com/gitswarm/gitswarm/swarm"
)

// refresh parses the data key of an environment.
func (r *listingParser) refresh(node *yaml.Node, environment string) (refresh swarm.Refresh) {
	before := len(r.findings)
	r.mapping(node, "data", map[string]func(*yaml.Node){
		"from":      func(node *yaml.Node) { refresh.From = r.dataSource(node, "from") },
		"schedule":  func(node *yaml.Node) { refresh.Schedule = r.scalar(node, "schedule") },
		"time_zone": func(node *yaml.Node) { refresh.TimeZone = r.scalar(node, "time_zone") },
	})
	switch err := cron.Validate(refresh.Schedule, refresh.TimeZone); {
	case len(r.findings) > before:
	case refresh.From == "" || refresh.Schedule == "":
		r.reject(node.Line, "data", "data requires from and schedule, as in `data: {from: production, schedule: \"0 4 * * *\"}`")
	case refresh.From == environment:
		r.reject(node.Line, "from", "environment %s cannot get its data from itself: name another one", plain(environment, 80))
	case environment == seeding.Previews:
		r.reject(node.Line, "data", "an environment named previews would share the grants of pull requests: rename it")
	case err != nil:
		r.reject(node.Line, "schedule", "%s", plain(err.Error(), 200))
	}
	return refresh
}

// dataSource parses the name of the environment that provides data. It may be defined further down.
func (r *listingParser) dataSource(node *yaml.Node, field string) string {
	name := r.scalar(node, field)
	r.dataSources = append(r.dataSources, dataSource{name, field, node.Line})
	return name
}

type dataSource struct {
	environment, field string
	line               int
}

// checkDataSources rejects the references to environments that the file does not define.
func (r *listingParser) checkDataSources(all *listing) {
	names := slices.Sorted(maps.Keys(all.environments))
	if len(names) == 0 {
		names = []string{swarm.Production}
	}
	for _, from := range r.dataSources {
		if !slices.Contains(names, from.environment) {
			r.reject(from.line, from.field, "%s: there is no environment %q: use %s",
				from.field, plain(from.environment, 80), plain(strings.Join(names, " or "), 200))
		}
	}
}
