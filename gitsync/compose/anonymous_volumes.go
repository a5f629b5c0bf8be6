package compose

import "slices"

// needsVolumeName reports whether an anonymous volume of a service becomes the stack's volume with the
// given name. Backups and standby copies work on named volumes, and so do pre_start steps that run
// once per service.
func (c *conversion) needsVolumeName(service, name string) bool {
	if c.project.NameVolumes || slices.Contains(c.project.Volumes, name) {
		return true
	}
	for _, step := range c.steps {
		if step.Service == service {
			return true
		}
	}
	own, _ := c.model.Services[service].Extensions["x-gitswarm"].(map[string]any)
	return own["backup"] != nil || own["standby"] != nil
}
