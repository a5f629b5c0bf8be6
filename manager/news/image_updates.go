package news

import (
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// updateAlertDelay outlasts a registry's hourly rate limit.
const updateAlertDelay = 2 * time.Hour

// observeImageUpdates observes whether a stack's image updates work. The recovery is silent, because
// a "healthy" alert would be read as news about the stack's replicas.
func observeImageUpdates(r swarm.StackRecord) observation {
	s := observation{subject: "image updates of " + string(r.Name), inFlux: r.Suspended != "", silent: r.Updates.Problem == ""}
	if !s.silent {
		s.state, s.notBefore = string(swarm.NewsUpdateFailed), r.Updates.Since.Add(updateAlertDelay)
		s.notification = swarm.Notification{Event: swarm.NewsUpdateFailed, Stack: r.Name, Why: r.Updates.Problem}
	}
	return s
}
