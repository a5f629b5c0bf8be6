package api

import (
	"strings"

	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// servicesNamed returns the services that Docker would call name: "web" in Compose, or "shop_web"
// in Swarm.
func (s lookup) servicesNamed(name string) (ids []string) {
	const maxSearched = 50 // stacks whose content a mistyped name may load
	for _, record := range s.Stacks {
		service, prefixed := strings.CutPrefix(name, string(record.Name)+"_")
		if !prefixed && len(s.Stacks) > maxSearched {
			continue
		}
		if content, _ := s.ContentOf(status.Target(record)); content != nil {
			if _, ok := content.Service(service); ok {
				ids = append(ids, string(swarm.NewServiceID(record.Name, service)))
			}
		}
	}
	return ids
}
