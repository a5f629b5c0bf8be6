package previews_test

import "testing"

func TestPreviewsIgnoreMaintenanceMode(t *testing.T) {
	result := preview(t, rules(), "services: {web: {image: web, x-gitswarm: {http: {host: a.org, port: 80, maintenance: true}}}}\n")
	if result.Stack.Services[0].Routes[0].Maintenance.Enabled {
		t.Error("the preview is in maintenance mode")
	}
}
