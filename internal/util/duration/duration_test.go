package duration_test

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/duration"
)

func TestParseAcceptsDaysAndGoSyntax(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"3d": 72 * time.Hour, "12h": 12 * time.Hour, "1h30m": 90 * time.Minute, "1s": time.Second, "1w": 168 * time.Hour, "1d12h": 36 * time.Hour,
		"0d": 0, "-1d": 0, "999999d": 0, "3": 0, "999ms": 0, "-3h": 0, "soon": 0, "": 0, "d": 0,
	} {
		if got, err := duration.Parse(text, time.Second); got != want || (err == nil) != (want > 0) {
			t.Errorf("Parse(%q) = %s, %v; want %s", text, got, err, want)
		}
	}
}
