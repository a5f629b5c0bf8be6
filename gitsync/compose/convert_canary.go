package compose

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/boolean"
	"github.com/gitswarm/gitswarm/internal/util/duration"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	defaultCanaryWeight   = 10
	defaultCanaryDuration = 5 * time.Minute
	maxCanaryDuration     = 24 * time.Hour
)

// analysis reads x-gitswarm.canary and x-gitswarm.rollback_on_errors. It needs the services' routes
// and mounts.
func (c *conversion) analysis(stack *swarm.Stack) {
	for i := range stack.Services {
		service := &stack.Services[i]
		own, _ := c.model.Services[service.Name].Extensions["x-gitswarm"].(map[string]any)
		if value := own["canary"]; value != nil && !boolean.IsFalse(scalar(value)) {
			service.Canary = c.canary(service.Name, value)
			c.checkCanary(service)
		}
		if value := own["rollback_on_errors"]; value != nil {
			c.rollbackOnErrors(service, scalar(value))
		}
	}
}

func (c *conversion) rollbackOnErrors(service *swarm.Service, text string) {
	const key = "x-gitswarm.rollback_on_errors"
	enabled := boolean.IsTrue(text)
	service.RollbackOnErrors = &enabled
	switch {
	case boolean.IsFalse(text):
	case !enabled:
		c.refuseKey(service.Name, key, "must be true or false")
	case len(service.Routes) == 0 && len(service.Ports) == 0:
		service.RollbackOnErrors = nil
		c.warnKey(service.Name, key, "has no effect: only requests through an HTTP route are counted; add x-gitswarm.http")
	}
}

func (c *conversion) canary(service string, value any) swarm.Canary {
	canary := swarm.Canary{Weight: defaultCanaryWeight, Duration: defaultCanaryDuration}
	keys, ok := value.(map[string]any)
	if !ok && !boolean.IsTrue(scalar(value)) {
		c.refuseKey(service, "x-gitswarm.canary", "must be true, false or a mapping such as {weight: 10, duration: 5m}")
	}
	var err error
	if weight := keys["weight"]; weight != nil {
		canary.Weight, err = strconv.Atoi(strings.TrimSuffix(scalar(weight), "%"))
		if err != nil || canary.Weight < 1 || canary.Weight > 99 {
			c.refuseKey(service, "x-gitswarm.canary.weight", "invalid weight %q; use a whole percentage from 1 to 99", scalar(weight))
		}
	}
	if given := keys["duration"]; given != nil {
		canary.Duration, err = duration.Parse(scalar(given), time.Second)
		if err != nil || canary.Duration > maxCanaryDuration {
			c.refuseKey(service, "x-gitswarm.canary.duration", "invalid duration %q; use a value from 1s to 24h, such as 5m", scalar(given))
		}
	}
	return canary
}

// checkCanary makes sure that the old version can keep serving next to the canary.
func (c *conversion) checkCanary(service *swarm.Service) {
	const key = "x-gitswarm.canary"
	deploy := c.model.Services[service.Name].Deploy
	single := service.Mode == swarm.Replicated && service.Replicas <= 1
	if single && (deploy == nil || deploy.UpdateConfig == nil || deploy.UpdateConfig.Order == "") {
		service.Update.Order = swarm.StartFirst
	}
	fixedAddress := slices.ContainsFunc(service.Task.Networks, func(a swarm.Attachment) bool { return a.Address != "" })
	switch mount, alone := service.WritesAlone(); {
	case service.Mode.Job() || service.Schedule.Line != "":
		c.refuseKey(service.Name, key, "a job cannot have a canary; remove the key")
	case alone:
		c.refuseKey(service.Name, key, "the canary and the old replica would both write to %s; "+
			"remove the key, or set x-gitswarm.overlap: true if that is safe", mount.Target)
	case fixedAddress:
		c.refuseKey(service.Name, key, "the canary and the old replica cannot share an ipv4_address; remove one of the two keys")
	case single && service.Update.Order == swarm.StopFirst:
		c.refuseKey(service.Name, key, "this update order stops the only old replica; use order: start-first, or run at least 2 replicas")
	case len(service.Routes) == 0:
		c.warnKey(service.Name, key, "the rollout waits at one new replica, but requests are neither weighted nor counted without an HTTP route; add x-gitswarm.http")
	}
}
