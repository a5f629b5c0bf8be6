// Package schema generates the JSON Schemas in docs/schemas, which editors use for completion and
// to mark typos. gitswarm does not validate with them: its parsers check more.
package schema

import (
	"regexp"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/boolean"
)

// node is a JSON Schema of draft 7, the version that editors support best.
type node = map[string]any

const composeSpec = "https://raw.githubusercontent.com/compose-spec/compose-go/main/schema/compose-spec.json"

// Files returns the schemas by file name.
func Files() map[string]any {
	file := func(title string, n node) node {
		n["$schema"], n["title"] = "http://json-schema.org/draft-07/schema#", title
		return n
	}
	return map[string]any{
		"gitswarm.json":   file("gitswarm.yaml", gitswarmYAML()),
		"x-gitswarm.json": file("x-gitswarm extensions", extensions()),
		"compose.json": file("Compose file for gitswarm", node{
			"allOf": []node{{"$ref": composeSpec}, {"$ref": "x-gitswarm.json"}},
		}),
	}
}

var markdownLink = regexp.MustCompile(`\[([^]]+)\]\([^)]+\)`)

func describe(text string, n node) node {
	n["description"] = markdownLink.ReplaceAllString(text, `"$1" in the manual`)
	return n
}

// scalar accepts numbers and booleans too, because the parsers read them as text.
func scalar() node { return node{"type": []string{"string", "number", "boolean"}} }

func listOf(item node) node { return node{"type": "array", "items": item} }

func mapOf(value node) node { return node{"type": "object", "additionalProperties": value} }

func oneOrMore(item node) node { return node{"anyOf": []node{item, listOf(item)}} }

func object(properties node, required ...string) node {
	n := node{"type": "object", "properties": properties, "additionalProperties": false}
	if len(required) > 0 {
		n["required"] = required
	}
	return n
}

// choice offers values for completion, and accepts them in any letter case. If interpolated is
// set, it also accepts a variable.
func choice(interpolated bool, values ...string) node {
	var offered []any
	var spellings []string
	for _, value := range values {
		switch value {
		case "true", "false":
			offered, spellings = append(offered, value == "true"), append(spellings, boolean.Spellings(value == "true")...)
		default:
			offered, spellings = append(offered, value), append(spellings, value)
		}
	}
	pattern := letter.ReplaceAllStringFunc("^("+strings.Join(spellings, "|")+")$", func(c string) string {
		return "[" + c + strings.ToUpper(c) + "]" // JSON Schema's patterns have no flags
	})
	if interpolated {
		pattern += `|\$`
	}
	forms := []node{
		{"enum": offered},
		{"type": "string", "pattern": pattern, "patternErrorMessage": "Use one of: " + strings.Join(values, ", ")},
	}
	if slices.Contains(spellings, "1") {
		forms = append(forms, node{"type": "integer", "minimum": 0, "maximum": 1})
	}
	return node{"anyOf": forms}
}

var letter = regexp.MustCompile(`[a-z]`)
