//go:build browser

package browser

import (
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/gitswarm/gitswarm/internal/testutil/fakecluster"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestLostVolumeShowsItsCopyAndTheWaysOut(t *testing.T) {
	cluster := fakecluster.New(4)
	cluster.LoseDatabase("shop", 3*time.Hour)
	v := visit(t, cluster)
	v.do(chromedp.WaitVisible("#token"))
	v.login("viewer")
	for page, title := range map[string]string{"/#/": "Stacks", "/#/stacks/shop": "shop"} {
		v.do(chromedp.Navigate(v.url + page))
		v.waitFor("h1", title)
		v.waitFor(".problems:not(:has(.details, .danger)) .action", "Recover volume")
		v.click("Details of shop/data")
		v.waitText("Fail over to the standby copy on m1, which is 3h old")
		v.waitText("gitswarm volume restore shop/data standby")
		if title == "shop" {
			v.do(chromedp.Click(chromedp.CSS(`.tabs a[href$="/volumes"]`)))
			v.waitText("3h ago on m1")
		}
		v.checkAccessibility(page)
	}
	v.do(chromedp.Navigate(v.url + "/#/volumes/shop/data"))
	v.waitFor("[aria-labelledby=copies] tbody tr:nth-child(2) th", "standby")
	v.waitText("unreachable")
	v.waitFor(`.lost a[href^="#/machines/"]`, "View node")
	v.checkAccessibility("the volume's page")
}

func TestVolumeIsRestoredToBeforeAChangeInItsWindow(t *testing.T) {
	const day = 24 * time.Hour
	now, cluster := time.Now(), fakecluster.New(3)
	cluster.BackUpContinuously("shop", [2]time.Time{now.Add(-7 * day), now.Add(-5 * day)}, [2]time.Time{now.Add(-4 * day), now})
	cluster.AddMonth("shop") // c-24 to c-30 are from the last week, and c-26 is in the gap
	v := visit(t, cluster)
	v.do(chromedp.WaitVisible("#token"))
	v.login("operator")
	v.do(chromedp.Navigate(v.url + "/#/volumes/shop/data"))
	v.waitText("followed by a gap; the replication slot was lost")
	v.wait(stepTimeout, `document.querySelectorAll(".windows div span").length === 2 &&
		[...document.querySelectorAll(".windows a")].map((a) => a.hash.slice(-2)).join() === "30,29,28,27,25,24"`)
	v.checkAccessibility("a volume with recovery windows")

	v.activateByKeyboard("Restore to before this change: c-29")
	v.waitText("gitswarm volume restore shop/data --before c-29")
	v.waitText("revert or fix c-29")
	v.acceptLoss("are set aside")
	v.waitText("Restoring to before c-29.")
	if len(cluster.Operations) != 1 || !strings.Contains(cluster.Operations[0], "from window-") {
		t.Fatalf("operations = %q, want one restore of a window", cluster.Operations)
	}
	at, err := time.Parse(time.RFC3339Nano, strings.Fields(cluster.Operations[0])[5])
	if err != nil || at.Before(now.Add(-36*time.Hour)) || at.After(time.Now().Add(-36*time.Hour)) {
		t.Errorf("operation = %q, want the time of c-29, 36 hours ago", cluster.Operations[0])
	}
}

func TestMajorUpgradeIsNotCalledARestore(t *testing.T) {
	for phase, texts := range map[swarm.RestorePhase][]string{
		swarm.RestoreLoading: {"upgrading", "upgrade from PostgreSQL 15 to 18", "copying the rows", "Cancel upgrade"},
		swarm.RestoreDone:    {"Upgrades and restores", "was upgraded from PostgreSQL 15 to 18; to go back"},
	} {
		t.Run(phase.String(), func(t *testing.T) {
			now, cluster := time.Now(), fakecluster.New(3)
			cluster.BackUpContinuously("shop")
			cluster.Resources.Restores = []swarm.Restore{{
				Volume: "shop/data", ID: "1", Service: swarm.NewServiceID("shop", "db"), Phase: phase, Since: now,
				Staging: swarm.Staging{Began: now, UpgradeFrom: "15", UpgradeTo: "18"},
			}}
			v := visit(t, cluster)
			v.do(chromedp.WaitVisible("#token"))
			v.login("operator")
			v.do(chromedp.Navigate(v.url + "/#/volumes/shop/data"))
			for _, text := range texts {
				v.waitText(text)
			}
			v.wait(stepTimeout, `!document.querySelector("main").innerText.includes("restoring")`)
			if phase == swarm.RestoreDone {
				v.do(chromedp.Navigate(v.url + "/#/stacks/shop"))
				v.waitText("volume shop/data was upgraded from PostgreSQL 15 to 18")
			}
		})
	}
}
