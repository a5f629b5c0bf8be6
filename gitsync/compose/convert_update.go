package compose

import (
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/boolean"
	"github.com/gitswarm/gitswarm/internal/util/duration"
	"github.com/gitswarm/gitswarm/swarm"
)

const updateKey = "x-gitswarm.update"

// imageUpdates reads x-gitswarm.update. It needs the services' builds.
func (c *conversion) imageUpdates(stack *swarm.Stack) {
	for i := range stack.Services {
		service := &stack.Services[i]
		own, _ := c.model.Services[service.Name].Extensions["x-gitswarm"].(map[string]any)
		value := own["update"]
		switch keys, isMapping := value.(map[string]any); {
		case value == nil, boolean.IsFalse(scalar(value)):
		case !isMapping:
			c.refuseKey(service.Name, updateKey, "must be false or a mapping such as {track: minor, min_age: 3d}")
		case service.Build != nil, swarm.IsClusterImage(service.Task.Image):
			c.warnKey(service.Name, updateKey, "has no effect: the image does not come from a registry; remove the key")
		default:
			service.ImageUpdate = c.updatePolicy(service.Name, keys)
		}
	}
}

func (c *conversion) updatePolicy(service string, keys map[string]any) swarm.UpdatePolicy {
	period := func(key string, least time.Duration, remedy string) time.Duration {
		text := strings.ToLower(scalar(keys[key]))
		if keys[key] == nil {
			return 0
		}
		d, err := duration.Parse(text, least)
		if err != nil {
			c.refuseKey(service, updateKey+"."+key, "invalid duration %.40q; use %s", text, remedy)
		}
		return d
	}
	is := func(key string, want bool) bool {
		value, ok := boolean.Parse(scalar(keys[key]))
		if keys[key] != nil && !ok {
			c.refuseKey(service, updateKey+"."+key, "must be true or false")
		}
		return ok && value == want
	}
	policy := swarm.UpdatePolicy{
		Track:    swarm.TrackMinor,
		MinAge:   period("min_age", 0, "a value such as 12h or 3d"),
		Interval: period("interval", time.Minute, "a value of at least 1m, such as 6h or 1d"),
		Commit:   is("commit", true), NoBackup: is("backup", false),
	}
	if track := keys["track"]; track != nil {
		policy.Track = swarm.UpdateTrack(strings.ToLower(scalar(track)))
	}
	if !slices.Contains([]swarm.UpdateTrack{swarm.TrackPatch, swarm.TrackMinor, swarm.TrackMajor, swarm.TrackDigest}, policy.Track) {
		c.refuseKey(service, updateKey+".track", "invalid value %.40q; use patch, minor, major or digest", policy.Track)
	}
	return policy
}
