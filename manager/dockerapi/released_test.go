package dockerapi

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/released"
)

// TestReleasedRoutesStay checks that Docker tools keep working with later releases. api/docker.txt
// lists the routes and the API versions.
func TestReleasedRoutesStay(t *testing.T) {
	lines := New(Config{}).patterns
	for version := minVersion; version <= maxVersion; version++ {
		lines = append(lines, fmt.Sprintf("version 1.%d", version))
	}
	parameter := regexp.MustCompile(`\{\w+`) // path parameter names are not visible to clients
	released.Check(t, "docker.txt", lines, func(line string) string { return parameter.ReplaceAllString(line, "{") }, *update)
}
