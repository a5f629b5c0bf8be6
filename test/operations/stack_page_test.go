package operations

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/manager/api"
)

// checkStackPages verifies that `status STACK` gets the same problems of a stack as the page of the whole cluster.
func (w *world) checkStackPages() {
	for _, st := range w.status.Stacks {
		own := func(page api.Status) (lines []string) {
			for _, p := range page.Problems {
				if owner, _, _ := strings.Cut(p.Subject, "/"); string(p.Stack) == st.Name || owner == st.Name && p.Stack == "" {
					lines = append(lines, fmt.Sprintf("%s: %s (cause: %s)", p.Code, p.Text, p.Cause))
				}
			}
			return slices.Sorted(slices.Values(lines))
		}
		if len(own(w.status)) == 0 {
			continue
		}
		var all, one api.Status
		answered := w.get("/v1/status", &all) == nil && w.get("/v1/status?stack="+st.Name, &one) == nil
		unchanged := answered && all.Index == one.Index && all.Now.Equal(one.Now)
		if w.applies("stack page", skipIf(!unchanged, "time passed between the requests")) && !slices.Equal(own(all), own(one)) {
			w.fail("stack page", "the cluster's page has %q, but that of %s has %q", own(all), st.Name, own(one))
		}
	}
}
