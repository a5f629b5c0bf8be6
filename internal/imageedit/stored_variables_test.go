package imageedit

import (
	"testing"

	"github.com/gitswarm/gitswarm/internal/util/interpolate"
)

func TestEveryRequiredVariableGetsAStandIn(t *testing.T) {
	for text, want := range map[string]string{
		"web:$TAG": "web:<TAG>", "web:${TAG?}": "web:<TAG>", "web:${TAG:-1}": "web:1", "$$TAG$1": "$TAG$1",
		"web:${TAG:?use {major}.{minor} of ${APP}}-slim": "web:<TAG>-slim",
	} {
		got, err := interpolate.Expand(withStandIns(text), func(string) (string, bool) { return "", false })
		if err != nil || got != want {
			t.Errorf("%s: got %q, %v; want %q", text, got, err, want)
		}
	}
}
