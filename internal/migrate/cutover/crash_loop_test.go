package cutover

import (
	"testing"

	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// TestCrashLoopingDatabaseFailsMigration also checks that the limit does not apply to replicas that
// were not waiting for data.
func TestCrashLoopingDatabaseFailsMigration(t *testing.T) {
	db := status.Task{Service: "shop/db", Slot: 1, State: swarm.TaskPrepared.String()}
	web := status.Task{Service: "shop/web", Slot: 1, State: swarm.TaskStarting.String()}
	containers := newAttempts([]status.Task{db, web})
	for _, id := range []string{"a", "a", "b", "c", "d"} {
		db.ID, web.ID = "shop/db.1."+id, "shop/web.1."+id
		want := ""
		if id == "d" {
			want = "shop/db.1 has exited 3 times"
		}
		checkError(t, containers.add([]status.Task{web, db}), want)
	}
}
