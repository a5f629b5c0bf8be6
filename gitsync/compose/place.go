package compose

import (
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// Place tells where the project's files write a key of a service ("volumes",
// "cap_add"), or else the service itself; line 0 means nowhere.
func (l Loaded) Place(service, key string) (file string, line int) {
	whole := "services." + service
	for _, k := range l.keys {
		rest, below := strings.CutPrefix(k.Rule, whole+"."+key)
		if below && (rest == "" || rest[0] == '.' || rest[0] == '[') {
			return k.File, k.Line
		}
		if k.Rule == whole || file == "" && strings.HasPrefix(k.Rule, whole+".") { // keys of an anchor are written elsewhere
			file, line = k.File, k.Line
		}
	}
	if owner := swarm.DeclaredService(service); owner != service { // the step inherits the key
		return l.Place(owner, key)
	}
	return file, line
}

// KeyPlace tells where the project's files write a key: "networks.proxy.name".
func (l Loaded) KeyPlace(rule string) (file string, line int) {
	for _, k := range l.keys {
		if k.Rule == rule {
			return k.File, k.Line
		}
	}
	return "", 0
}
