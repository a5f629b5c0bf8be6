package compose

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/gitsync/compose/files"
	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/swarm"
)

// publicBuildKey matches the keys whose values end up in an image's metadata and in the build log.
// Its groups are the service, the key and the name below it.
var publicBuildKey = lazyregexp.New(`^services\.(.+?)\.build\.(args|labels|dockerfile_inline)(?:\.(.+)|\[\d+\])?$`)

// inheritedBuildArg returns the name of a build argument that has no value and therefore takes that
// of the variable with its name. For any other scalar it returns "". Text is the interpolated scalar.
func inheritedBuildArg(rule string, node *yaml.Node, text string) string {
	switch match := publicBuildKey.FindStringSubmatch(rule); {
	case match == nil || match[2] != "args":
	case node.Tag == "!!null":
		return match[3]
	case match[3] == "" && !strings.Contains(text, "="):
		return text
	}
	return ""
}

// buildLeaks refuses each encrypted value that a build would write in plaintext. The findings quote
// no value, so they need no redaction.
func buildLeaks(from *files.Confined, result rendered) (findings []swarm.Finding) {
	outlines := map[string][][]byte{}
	for _, use := range result.SecretUses {
		match := publicBuildKey.FindStringSubmatch(use.Rule)
		if match == nil {
			continue
		}
		leaked := func(secret string) bool {
			return slices.ContainsFunc(result.Stack.Services, func(s swarm.Service) bool {
				// Other services can inherit the key with extends.
				return (s.Name == match[1] || len(secret) >= minSecret) && buildContains(s.Build, secret)
			})
		}
		if slices.ContainsFunc(use.secrets(from, outlines), leaked) {
			findings = append(findings, swarm.Finding{
				Rule: use.Rule, Class: swarm.Refused, Service: match[1], File: use.File, Line: use.Line,
				Text: "the value is encrypted, but the image and the build log would show it; " +
					"pass it with build.secrets, or move it to a file that is not encrypted",
			})
		}
	}
	return findings
}

func buildContains(spec *swarm.BuildSpec, text string) bool {
	if spec == nil {
		return false
	}
	for _, values := range []map[string]string{spec.Args, spec.Labels} {
		for name, value := range values {
			if strings.Contains(name+"="+value, text) {
				return true
			}
		}
	}
	return strings.Contains(spec.Inline, text)
}
