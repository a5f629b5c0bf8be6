// Package yamlnode navigates parsed YAML. It does not expand merge keys (<<) or limit alias
// expansion, so a caller that recurses through aliases must bound the recursion itself.
package yamlnode

import "go.yaml.in/yaml/v4"

// Resolve returns the target of an alias. It returns any other node, including nil, unchanged.
func Resolve(node *yaml.Node) *yaml.Node {
	for node != nil && node.Kind == yaml.AliasNode && node.Alias != nil {
		node = node.Alias
	}
	return node
}

// Lookup returns the first value of a key in a YAML mapping. It returns nil if the key is missing
// or the node is not a mapping. It does not resolve aliases, in either the argument or the result.
func Lookup(mapping *yaml.Node, key string) *yaml.Node {
	if mapping == nil || mapping.Kind != yaml.MappingNode {
		return nil
	}
	for i := 0; i+1 < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value == key {
			return mapping.Content[i+1]
		}
	}
	return nil
}
