package schema

import (
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/gitsync/compose/keys"
	"github.com/gitswarm/gitswarm/gitsync/compose/routes"
	"github.com/gitswarm/gitswarm/swarm"
)

const serviceExtension = "services.*.x-gitswarm."

// choices lists the values of the service keys for which the table of Compose keys has a single
// row.
var choices = map[string]string{
	"concurrency":  "forbid allow replace",
	"update.track": "patch minor major digest",
	"backup.type":  "postgres mysql mariadb redis valkey mongodb",

	"rollback_on_errors": "true false", "reversible": "true false", "overlap": "true false",
	"update.commit": "true false", "update.backup": "true false", "backup.incremental": "true false",
	"backup.before_migrations": "true false",
}

// extensions describes x-gitswarm wherever a Compose file can have it, and allows everything else.
func extensions() node {
	root := keys.Of(keys.Table())
	at := func(parent *keys.Known) node { return node{"x-gitswarm": extension(parent.Key("x-gitswarm"))} }
	services := root.Key("services").Key("*")
	top, service := at(root), at(services)
	service["ports"] = node{"items": node{"properties": at(services.Key("ports"))}}
	top["services"] = node{"additionalProperties": node{"properties": service}}
	top["networks"] = node{"additionalProperties": node{"properties": at(root.Key("networks").Key("*"))}}
	top["volumes"] = node{"additionalProperties": node{"properties": at(root.Key("volumes").Key("*"))}}
	return node{"properties": top}
}

// extension converts a key of the table. The result has no type, because most mappings also have a
// short form.
func extension(key *keys.Known) node {
	name := strings.TrimPrefix(key.Rows[0].Key, serviceExtension)
	values := strings.Fields(choices[name])
	var texts []string
	for _, row := range key.Rows {
		if row.Class == swarm.Refused {
			continue
		}
		if row.Value != "" {
			values = append(values, row.Value)
		}
		if row.Text != "" {
			texts = append(texts, strings.TrimPrefix(row.Value+": "+row.Text, ": "))
		}
	}
	n := node{}
	switch {
	case name == "http.**":
		n = route()
		n["items"] = route()
	case len(values) > 0:
		n = choice(true, slices.Sorted(slices.Values(values))...)
	case key.Below["*"] != nil:
		n = node{"additionalProperties": extension(key.Below["*"])}
	case len(key.Below) > 0:
		properties := node{}
		for name, child := range key.Below {
			properties[name] = extension(child)
		}
		n = node{"properties": properties, "patternProperties": node{"^x-": true}, "additionalProperties": false}
	}
	return describe(strings.Join(texts, "\n"), n)
}

// route describes one entry of x-gitswarm.http.
func route() node {
	var mapping func(parent string) node
	mapping = func(parent string) node {
		properties := node{}
		for name, text := range routes.NativeKeys(parent) {
			properties[name] = describe(text, mapping(name))
		}
		if len(properties) == 0 {
			return node{}
		}
		return node{"properties": properties, "additionalProperties": false}
	}
	return mapping("")
}
