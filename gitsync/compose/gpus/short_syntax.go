package gpus

import (
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/gitsync/compose/inplace"
	"github.com/gitswarm/gitswarm/internal/util/yamlnode"
)

// AsLists takes the root mapping of a file and returns edits that rewrite the short syntax `gpus:
// 2` as a list. The Compose Specification requires the list form. The edits do not change line
// numbers.
func AsLists(top *yaml.Node) (edits []inplace.Edit) {
	services := yamlnode.Lookup(yamlnode.Resolve(top), "services")
	if services == nil || services.Kind != yaml.MappingNode {
		return nil
	}
	for i := 1; i < len(services.Content); i += 2 {
		value := yamlnode.Lookup(yamlnode.Resolve(services.Content[i]), "gpus")
		if value != nil && value.Kind == yaml.ScalarNode && value.Value != "all" && value.Anchor == "" && value.Value != "" && !strings.ContainsAny(value.Value, "\"\\") {
			edits = append(edits, inplace.Edit{Value: value, To: `[{count: "` + value.Value + `"}]`})
		}
	}
	return edits
}
