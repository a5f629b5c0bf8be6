package traefik

import (
	"iter"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/gitsync/compose/routes"
	"github.com/gitswarm/gitswarm/internal/util/interpolate"
)

// readStack extracts the services and their labels from a Compose file.
func readStack(data []byte, expand func(string) string) (services []routes.Given, err error) {
	var file struct{ Services yaml.Node }
	if err := yaml.Unmarshal(data, &file); err != nil {
		return nil, err
	}
	for name, node := range pairs(&file.Services) {
		service := routes.Given{Service: name}
		for key, value := range pairs(node) {
			switch key {
			case "labels":
				service.ContainerLabels = labelsOf(value, expand)
			case "deploy":
				for key, value := range pairs(value) {
					if key == "labels" {
						service.Labels = labelsOf(value, expand)
					}
				}
			}
		}
		service.Ports = []uint16{80}
		services = append(services, service)
	}
	return services, nil
}

func pairs(node *yaml.Node) iter.Seq2[string, *yaml.Node] {
	return func(yield func(string, *yaml.Node) bool) {
		if node.Kind == yaml.AliasNode {
			node = node.Alias
		}
		for i := 0; node.Kind == yaml.MappingNode && i+1 < len(node.Content); i += 2 {
			key, value := node.Content[i], node.Content[i+1]
			if key.Value == "<<" {
				for name, merged := range pairs(value) {
					if !yield(name, merged) {
						return
					}
				}
			} else if !yield(key.Value, value) {
				return
			}
		}
	}
}

func labelsOf(node *yaml.Node, expand func(string) string) (labels []routes.Label) {
	for name, value := range pairs(node) {
		labels = append(labels, routes.Label{Name: expand(name), Value: expand(value.Value)})
	}
	if node.Kind == yaml.SequenceNode {
		for _, item := range node.Content {
			name, value, _ := strings.Cut(expand(item.Value), "=")
			labels = append(labels, routes.Label{Name: name, Value: value})
		}
	}
	return labels
}

// withVariables expands variables to placeholder values. Most expand to their own name, so that
// different rules stay distinct.
func withVariables(text string) string {
	text, _ = interpolate.Expand(text, func(name string) (string, bool) {
		name = strings.ReplaceAll(strings.ToLower(name), "_", "-")
		switch {
		case strings.Contains(name, "port"):
			return "8000", true
		case strings.Contains(name, "pass") || strings.Contains(name, "hash"):
			return "{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=", true
		case strings.Contains(name, "seconds"):
			return "60", true
		}
		return name, true
	})
	return text
}
