package compose

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/gitsync/sops"
	"github.com/gitswarm/gitswarm/swarm"
)

// hiddenVariables are the interpolation variables whose values are unknown without a decryption key.
// A service's env_file does not count, because its variables are not interpolated into Compose files.
type hiddenVariables struct {
	Names map[string]bool `cbor:"1,keyasint,omitempty"`
	All   bool            `cbor:"2,keyasint,omitempty"` // a file is encrypted as a whole, so it may set any variable
}

func (h hiddenVariables) has(name string) bool { return h.All || h.Names[name] }

func (h hiddenVariables) any() bool { return h.All || len(h.Names) > 0 }

// noteHidden records the hidden variables of a file that provides variables for interpolation.
func (l *loading) noteHidden(file string, data []byte, vars map[string]string) {
	encrypted := wasEncrypted(l.from, file)
	if l.hidden.All = l.hidden.All || encrypted && len(data) == 0; !encrypted && !l.hidden.any() {
		return
	}
	for name, value := range vars {
		if !strings.Contains(value, sops.Placeholder) { // a plaintext file may copy a hidden value
			continue
		}
		if l.hidden.Names == nil {
			l.hidden.Names = map[string]bool{}
		}
		l.hidden.Names[name] = true
	}
}

// refuseMissingFiles checks the secrets, configs and env files of a project that could not be converted,
// possibly because of a hidden variable. It reports only files that the stack is certain to need.
func (l *loading) refuseMissingFiles() {
	if len(l.resets) > 0 {
		return
	}
	optional := map[string]bool{}
	for _, doc := range l.docs {
		for _, service := range pairs(under(doc.top, "services")) {
			optional[service.key.Value] = optional[service.key.Value] || under(service.value, "profiles") != nil
		}
	}
	for _, doc := range l.docs {
		for _, service := range pairs(under(doc.top, "services")) {
			if name := service.key.Value; !doc.library && !optional[name] {
				l.refuseMissingEnvFiles(doc, name, service.value)
				l.refuseMissingContents(doc, service.value, "secrets")
				l.refuseMissingContents(doc, service.value, "configs")
			}
		}
	}
}

func (l *loading) refuseMissingEnvFiles(doc *document, service string, keys *yaml.Node) {
	for _, item := range items(under(keys, "env_file")) {
		if item.Kind == yaml.MappingNode && under(item, "required") == nil {
			item = under(item, "path")
		}
		if name, err := l.missingFile(doc, item); err != nil && name != inside(l.project.Dir, ".env") {
			l.refuse(place{doc.name, item.Line}, "services."+service+".env_file", service, "%v; %s", err, encryptAdvice(name))
		}
	}
}

func (l *loading) refuseMissingContents(user *document, service *yaml.Node, section string) {
	for _, item := range items(under(service, section)) {
		if item.Kind == yaml.MappingNode {
			item = under(item, "source")
		}
		key := user.text(item)
		for _, doc := range slices.Backward(l.docs) { // the last definition wins
			definition := under(under(doc.top, section), key)
			if definition == nil || doc.library {
				continue
			}
			file, rule := under(definition, "file"), section+"."+key+".file"
			if name, err := l.missingFile(doc, file); err != nil {
				l.refuse(place{doc.name, file.Line}, rule, "", "%v; %s", err, missingContentAdvice(rule, name))
				l.setCode(swarm.FindingMissingFile)
			}
			break
		}
	}
}

// missingFile returns the path that a scalar names, and an error if it is known not to exist.
func (l *loading) missingFile(doc *document, node *yaml.Node) (string, error) {
	if node == nil || node.Kind != yaml.ScalarNode || wasEncrypted(l.from, doc.name) {
		return "", nil
	}
	hidden := false
	_, err := expand(node.Value, func(name string) (string, bool) {
		hidden = hidden || l.hidden.has(name)
		return doc.env(name)
	})
	if err != nil || hidden {
		return "", nil
	}
	name := inside(doc.base, l.pathIn(doc, node))
	if _, _, err := l.from.Resolve(name); absent(err) {
		return name, err
	}
	return "", nil
}
