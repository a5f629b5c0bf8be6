package control

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/status"
)

func TestRestoreNamesItsLossByTheTimeOfTheData(t *testing.T) {
	now := time.Date(2027, 1, 8, 17, 0, 0, 0, time.FixedZone("CET", 3600))
	taken := now.Add(-3 * time.Hour).UTC()
	backup := status.Backup{Volume: "shop/data", ID: "1", Began: taken}
	copyOf := func(kind string) *PlannedCopy {
		return &PlannedCopy{Volume: "shop/data", ID: "2", Kind: kind, Taken: taken}
	}
	const setAside = "the writes to shop/data from 2027-01-08 14:00:00 CET until now (3h) are set aside"
	const lacks = "shop/data will lack any write after 2027-01-08 14:00:00 CET (3h ago)"
	for name, test := range map[string]struct {
		plan RestorePlan
		want string
	}{
		"backup":                    {RestorePlan{Backup: backup, Replaces: "m1"}, setAside},
		"backup of a lost volume":   {RestorePlan{Backup: backup}, lacks},
		"backup of another volume":  {RestorePlan{Backup: status.Backup{Volume: "blog/data"}}, "the restore replaces any current data of shop/data"},
		"set aside":                 {RestorePlan{Copy: copyOf("aside"), Replaces: "m1"}, setAside},
		"set aside for a lost copy": {RestorePlan{Copy: copyOf("aside"), Newer: []NewerCopy{{Kind: "volume"}}}, lacks},
		"deleted":                   {RestorePlan{Copy: copyOf("aside")}, ""},
		"of unknown age":            {RestorePlan{Copy: copyOf("found"), Replaces: "m1"}, "the restore replaces any current data of shop/data"},
	} {
		test.plan.Volume = "shop/data"
		lines, got := test.plan.Describe("would restore", now), ""
		if at := slices.IndexFunc(lines, func(s Statement) bool { return s.Kind == StatementLoss }); at >= 0 {
			got = lines[at].Text
		}
		if !strings.HasPrefix(got, test.want) || test.want == "" && got != "" {
			t.Errorf("%s: the loss is %q, want %q", name, got, test.want)
		}
	}
}
