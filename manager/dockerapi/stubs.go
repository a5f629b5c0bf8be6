package dockerapi

import (
	"net/http"
	"strings"

	"github.com/moby/moby/api/types/volume"
)

// stubRoutes registers endpoints that tools expect from every Docker daemon. They return empty
// results, because node-local images and volumes are managed by the node agents.
func (s *Server) stubRoutes() {
	none := func(*request) (any, error) { return []any{}, nil }
	s.get("/images/json", minVersion, none)
	s.get("/images/search", minVersion, none)
	s.get("/plugins", 25, none)
	s.get("/volumes", minVersion, func(*request) (any, error) {
		return volume.ListResponse{Volumes: []volume.Volume{}, Warnings: []string{}}, nil
	})
	s.get("/system/df", 25, diskUsage)
	for path, kind := range map[string]string{
		"/images/{name...}": "image", "/volumes/{name}": "volume", "/plugins/{name...}": "plugin",
	} {
		s.get(path, minVersion, func(r *request) (any, error) {
			return nil, httpErrorf(http.StatusNotFound, "No such %s: %s", kind, strings.TrimSuffix(r.PathValue("name"), "/json"))
		})
	}
}

// diskUsage returns an empty disk usage report. API 1.52 introduced new fields, and a response for
// that version has both the old and the new fields.
func diskUsage(r *request) (any, error) {
	usage := map[string]any{}
	if r.version <= 52 {
		usage["LayersSize"] = 0
		for _, name := range []string{"Images", "Containers", "Volumes", "BuildCache"} {
			usage[name] = []any{}
		}
	}
	if r.version >= 52 {
		for _, name := range []string{"ImageUsage", "ContainerUsage", "VolumeUsage", "BuildCacheUsage"} {
			usage[name] = struct{}{} // Docker omits zero values
		}
	}
	return usage, nil
}
