package ownership

import (
	"slices"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// contents has a revision without volumes, and revisions that refer to shop/data in each way.
func contents(digest swarm.Digest) (*swarm.Stack, bool) {
	stack, ok := map[swarm.Digest]*swarm.Stack{
		"none":     {},
		"own":      {Volumes: []swarm.Volume{{Name: "data"}}},
		"external": {Volumes: []swarm.Volume{{Name: "shop/data", External: true}}},
		"taken":    {Volumes: []swarm.Volume{{Name: "pg", ID: "shop/data"}}},
	}[digest]
	return stack, ok
}

func record(name swarm.StackName, head, accepted, healthy swarm.Digest, problem *swarm.Problem) swarm.StackRecord {
	return swarm.StackRecord{
		Name: name, Problem: problem,
		Head: swarm.Rendered{Content: head}, Accepted: swarm.Rendered{Content: accepted}, Healthy: swarm.Rendered{Content: healthy},
	}
}

func TestEveryWayToReferToAVolumeCounts(t *testing.T) {
	policy := func(volumes ...swarm.VolumeID) *swarm.Problem {
		return &swarm.Problem{Kind: swarm.ProblemPolicy, Volumes: volumes}
	}
	for name, test := range map[string]struct {
		stack swarm.StackRecord
		want  []Kind
	}{
		"nothing":                     {record("shop", "none", "none", "none", nil), nil},
		"accepted":                    {record("shop", "own", "own", "none", nil), []Kind{Accepted}},
		"rollback target":             {record("shop", "none", "none", "own", nil), []Kind{RollbackTarget}},
		"rolled back":                 {record("shop", "own", "none", "none", &swarm.Problem{Kind: swarm.ProblemQuarantine}), []Kind{NewestCommit}},
		"external":                    {record("blog", "external", "external", "external", nil), []Kind{Accepted}},
		"same name in another stack":  {record("blog", "own", "own", "own", nil), nil},
		"transfer awaiting approval":  {record("db", "taken", "", "", &swarm.Problem{Kind: swarm.ProblemApproval}), []Kind{NewestCommit}},
		"refused":                     {record("blog", "", "none", "none", policy("shop/data")), []Kind{NewestCommit}},
		"refused, with other volumes": {record("shop", "", "none", "none", policy("shop/logs")), nil},
		"only others' volumes known":  {record("shop", "", "none", "none", policy("blog/data")), []Kind{Unreadable}},
		"does not load":               {record("shop", "", "none", "none", &swarm.Problem{Kind: swarm.ProblemLoad}), []Kind{Unreadable}},
		"another does not load":       {record("blog", "", "none", "none", &swarm.Problem{Kind: swarm.ProblemLoad}), nil},
		"removal awaiting approval":   {record("shop", "", "none", "none", &swarm.Problem{Kind: swarm.ProblemApproval}), nil},
		"blob missing":                {record("blog", "lost", "lost", "lost", nil), []Kind{Unreadable}},
	} {
		var got []Kind
		for _, r := range Index(Cluster{Stacks: []swarm.StackRecord{test.stack}, Content: contents}).To("shop/data") {
			got = append(got, r.Kind)
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: got references %v, want %v", name, got, test.want)
		}
	}
}

func TestAContainerRefersOnlyToTheCopyOnItsNode(t *testing.T) {
	x := Index(Cluster{
		Tasks:  []swarm.Task{{ID: "blog/web.1.a", Node: "w1", Status: swarm.TaskStatus{State: swarm.TaskHealthy}}},
		Mounts: func(swarm.Task) []swarm.VolumeID { return []swarm.VolumeID{"shop/data"} },
	})
	for node, want := range map[swarm.NodeID]int{"w1": 1, "w2": 0} {
		if got := x.ToCopy(swarm.KeptVolume{ID: "shop/data", Node: node}); len(got) != want {
			t.Errorf("references on %s: got %v, want %d", node, got, want)
		}
	}
}

func TestAnOrphanExpiresOnlyIfNothingNeedsIt(t *testing.T) {
	now := time.Date(2027, 1, 9, 0, 0, 0, 0, time.UTC)
	orphan := []swarm.KeptVolume{{ID: "shop/data", Node: "w1", Orphan: now.Add(-swarm.VolumeKept)}}
	expire := func(content swarm.Digest, restores []swarm.Restore, at time.Time) Expiry {
		x := Index(Cluster{Stacks: []swarm.StackRecord{record("blog", content, content, content, nil)}, Content: contents})
		return x.Expire(orphan, restores, func(swarm.NodeID) swarm.Node { return swarm.Node{} }, at)
	}
	if e := expire("none", nil, now); len(e.Delete) != 1 || !e.Delete[0].Aside {
		t.Errorf("unused: got %+v, want it set aside", e)
	}
	if e := expire("external", nil, now); len(e.Delete) != 0 || len(e.Keep) != 1 {
		t.Errorf("mounted by another stack: got %+v, want it kept", e)
	}
	for name, e := range map[string]Expiry{
		"too young":       expire("none", nil, now.Add(-time.Second)),
		"being restored":  expire("none", []swarm.Restore{{Volume: "shop/data", Phase: swarm.RestorePreparing}}, now),
		"blob is missing": expire("lost", nil, now),
	} {
		if len(e.Delete)+len(e.Keep) != 0 {
			t.Errorf("%s: got %+v, want no change", name, e)
		}
	}
}

func TestHoldNamesTheOperation(t *testing.T) {
	restore := swarm.Restore{Volume: "shop/data", To: "w2", Phase: swarm.RestoreHolding}
	drill := restore
	drill.Staging.Drill = true
	for _, test := range []struct {
		volume  swarm.KeptVolume
		restore swarm.Restore
		want    Hold
	}{
		{swarm.KeptVolume{}, drill, Hold{}},
		{swarm.KeptVolume{Held: true}, drill, Hold{Backup, "", true}},
		{swarm.KeptVolume{Held: true}, restore, Hold{Restore, "w2", true}},
		{swarm.KeptVolume{Move: &swarm.VolumeMove{To: "w3", Precopy: true}}, drill, Hold{Move, "w3", false}},
		{swarm.KeptVolume{Move: &swarm.VolumeMove{To: "w3", Precopy: true}, Held: true}, drill, Hold{Move, "w3", true}},
		{swarm.KeptVolume{Standby: swarm.StandbyCopy{Node: "w4", Promotion: swarm.Promotion{Began: time.Unix(1, 0)}}}, restore, Hold{Failover, "w4", true}},
	} {
		test.volume.ID = "shop/data"
		if got := HoldOn(test.volume, []swarm.Restore{test.restore}); got != test.want {
			t.Errorf("HoldOn(%+v) = %+v, want %+v", test.volume, got, test.want)
		}
	}
}

func TestEveryNameThatAVolumeHadLeadsToIt(t *testing.T) {
	names := Names{{ID: "shop/data", Name: "main/pg", Former: []swarm.VolumeID{"db/pg"}}}
	for name, want := range map[swarm.VolumeID]swarm.VolumeID{"shop/data": "shop/data", "db/pg": "shop/data", "main/pg": "shop/data", "db/other": "db/other"} {
		if got := names.Resolve(name); got != want {
			t.Errorf("Resolve(%s) = %s, want %s", name, got, want)
		}
	}
}
