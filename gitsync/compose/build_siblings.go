package compose

import (
	"cmp"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/interpolate"
	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/swarm"
)

// linkSiblingImages gives a build a `service:` context for each image in its Dockerfile that another
// service of the stack builds. The name would otherwise resolve to whatever a registry has. builders
// holds the built services by normalized image name.
func (c *conversion) linkSiblingImages(service *swarm.Service, builders map[string][]*swarm.Service) {
	spec, text := service.Build, service.Build.Inline
	if spec.Dockerfile != "" {
		file, _, _ := c.from.Resolve(spec.Dockerfile) // dockerfile has read it, and reported any error
		data, _ := c.from.Read(file, maxFileBytes)
		text = string(data)
	}
	for _, image := range dockerfileImages(text, spec.Args) {
		name := normalizedImage(image)
		explicit := slices.ContainsFunc(spec.Contexts, func(named swarm.NamedContext) bool { return normalizedImage(named.Name) == name })
		if siblings := builders[name]; len(siblings) > 0 && !explicit && !slices.Contains(siblings, service) {
			spec.Contexts = append(spec.Contexts, swarm.NamedContext{Name: name, Service: siblings[0].Name})
		}
	}
	slices.SortFunc(spec.Contexts, func(a, b swarm.NamedContext) int { return cmp.Compare(a.Name, b.Name) })
}

var (
	dockerfileComment      = lazyregexp.New(`(?m)^[ \t]*(#.*)?\r?\n`)
	dockerfileContinuation = lazyregexp.New(`\\[ \t]*\r?\n`)
	dockerfileFromFlag     = lazyregexp.New(`^--(?:mount=(?:.*,)?)?from=([^,]+)`)
)

// dockerfileImages returns the images that a Dockerfile names in FROM, COPY --from and RUN --mount,
// without its own stages. It is no parser, because the builder has the real one: it only expands the
// arguments that are declared before the first stage.
func dockerfileImages(text string, args map[string]string) (images []string) {
	text = dockerfileComment.ReplaceAllString(strings.TrimPrefix(text, "\ufeff"), "")
	global, stages := map[string]string{}, []string{}
	expand := func(word string) string {
		// A word that cannot be expanded is left to the builder.
		word, _ = interpolate.Expand(word, func(name string) (string, bool) { return global[name], true })
		return strings.NewReplacer(`"`, "", `'`, "").Replace(word)
	}
	for line := range strings.Lines(dockerfileContinuation.ReplaceAllString(text, "")) {
		words := strings.Fields(line)
		if len(words) < 2 {
			continue
		}
		operands := slices.DeleteFunc(slices.Clone(words[1:]), func(word string) bool { return strings.HasPrefix(word, "--") })
		switch instruction := strings.ToUpper(words[0]); {
		case instruction == "ARG" && len(stages) == 0:
			for _, operand := range operands {
				name, fallback, _ := strings.Cut(operand, "=")
				value, given := args[name]
				if !given {
					value = expand(fallback)
				}
				global[name] = value
			}
		case instruction == "FROM" && (len(operands) == 1 || len(operands) == 3 && strings.EqualFold(operands[1], "AS")):
			images, stages = append(images, expand(operands[0])), append(stages, "")
			if len(operands) == 3 {
				stages[len(stages)-1] = strings.ToLower(operands[2])
			}
		case instruction == "COPY" || instruction == "RUN":
			for _, word := range words[1:] {
				if match := dockerfileFromFlag.FindStringSubmatch(word); match != nil {
					images = append(images, expand(match[1]))
				}
			}
		}
	}
	// A context that has the name of a stage would replace that stage.
	return slices.DeleteFunc(images, func(image string) bool {
		return image == "" || slices.Contains(stages, strings.TrimSuffix(strings.ToLower(image), ":latest"))
	})
}
