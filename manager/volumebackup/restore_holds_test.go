package volumebackup

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestRestoreAnnouncesItsMigrationsAndKeepsThemOnHold(t *testing.T) {
	inShop(t, dumps(), func(c shop) {
		record, _ := c.Store.View().Stack("shop")
		stack, _ := c.loadStack(c.Context(), record.Accepted.Content)
		step := swarm.PreStart{Service: "web"}
		stack.Services = append(stack.Services, swarm.Service{Name: step.Name(), PreStart: &step})
		c.backUpStack()
		restore := func(skip bool) string {
			t.Helper()
			plan, err := c.RestoreStack(c.Context(), control.StackRestoreRequest{Stack: "shop", SkipPreStart: skip}, "ana")
			if err != nil {
				t.Fatal(err)
			}
			c.advance(time.Minute)
			record, _ := c.Store.View().Stack("shop")
			notes := strings.Join(plan.Notes, "\n")
			return fmt.Sprintf("run: %t, do not run: %t, held: %t", strings.Contains(notes, "of shop/web run"),
				strings.Contains(notes, "of shop/web do not run"), record.Restored["web"].Held())
		}
		c.want("an ordinary restore", restore(false), "run: true, do not run: false, held: false")
		c.want("one that skips them", restore(true), "run: false, do not run: false, held: true")
		c.want("the next one", restore(false), "run: false, do not run: true, held: true")

		change, _ := c.Store.View().Change(c.Store.View().LastChange())
		if change.Kind != changelog.Restore || change.By != "ana" || !strings.HasSuffix(change.Summary, "without migrations") {
			t.Errorf("the newest change is %+v", change)
		}
	})
}
