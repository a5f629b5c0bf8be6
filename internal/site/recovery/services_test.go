package recovery

import (
	"testing"
	"time"
)

func TestRecoveryEndsOnceServicesServeOrHaveHadTheirTime(t *testing.T) {
	const restored = 100 // seconds after which the volumes are back
	in := func(states ...State) (services []LostService) {
		for _, state := range states {
			services = append(services, LostService{State: state})
		}
		return services
	}
	for name, c := range map[string]struct {
		at   func(second int) []LostService
		want int
	}{
		"all serve":        {func(int) []LostService { return nil }, restored + 3},
		"one needs a node": {func(int) []LostService { return in(Waiting) }, restored + 3},
		"a crash loop":     {func(s int) []LostService { return in(Failed)[:1-s%2] }, restored + 61},
		"a slow start":     {func(s int) []LostService { return in(Pending)[:1-min(s/400, 1)] }, 402},
		"a chain":          {func(s int) []LostService { return in(Failed, Failed, Failed)[min(max(s-restored, 0)/50, 3):] }, restored + 152},
	} {
		var w Watch
		second := 0
		for second < 1000 && !w.Observe(time.Unix(int64(second), 0), second <= restored, c.at(second)) {
			second++
		}
		if second != c.want {
			t.Errorf("%s: ended after %d s, want %d", name, second, c.want)
		}
	}
}
