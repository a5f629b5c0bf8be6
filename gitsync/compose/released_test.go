package compose

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/gitsync/compose/routes"
	"github.com/gitswarm/gitswarm/internal/testutil/released"
	"github.com/gitswarm/gitswarm/swarm"
)

// This test checks backward compatibility with the keys listed in api/compose.txt and
// api/x-gitswarm.txt, so that existing stacks keep their meaning.
func TestReleasedKeysStay(t *testing.T) {
	var standard, extensions []string
	for _, row := range Table() {
		line := strings.TrimSuffix(row.Key+": "+row.Value, ": ")
		switch {
		case row.Class != swarm.Honoured:
		case strings.Contains(row.Key, "x-gitswarm"):
			extensions = append(extensions, line)
		default:
			standard = append(standard, line)
		}
	}
	const route = "services.*.x-gitswarm.http."
	for key := range routes.NativeKeys("") {
		extensions = append(extensions, route+key)
		for nested := range routes.NativeKeys(key) {
			extensions = append(extensions, route+key+"."+nested)
		}
	}
	released.Check(t, "compose.txt", standard, nil, *update)
	released.Check(t, "x-gitswarm.txt", extensions, nil, *update)
}
