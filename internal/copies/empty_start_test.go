package copies_test

import (
	"testing"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestOnlyCopiesThatNobodyGaveUpHoldAnEmptyStart(t *testing.T) {
	abandon := func(slots swarm.SlotSet, at int) func(*copies.State) {
		return func(s *copies.State) {
			s.Abandoned = []copies.Abandonment{{Volume: volume, Slots: slots, At: hour(at)}}
		}
	}
	firstIsLive := func(s *copies.State) {
		s.Records = []swarm.KeptVolume{{ID: volume, Node: "w1", Stamp: stamp(3, 6), Slots: "1"}}
	}
	for _, c := range []struct {
		claim  string
		change func(*copies.State)
		slot   int
		want   []string
	}{
		{"a replica waits for its own copies", func(*copies.State) {}, 1, []string{"aside", "first"}},
		{"another replica waits for its own", func(*copies.State) {}, 2, []string{"second"}},
		{"a replica that never had data starts", func(*copies.State) {}, 3, nil},
		{"live data is used", firstIsLive, 1, nil},
		{"live data of one replica does not help another", firstIsLive, 2, []string{"second"}},
		{"an abandonment covers every copy, even one set aside later", abandon("", 3), 1, nil},
		{"an abandonment does not cover later generations", abandon("", 1), 1, []string{"aside", "first"}},
		{"an abandonment covers only its replicas", abandon("2", 9), 0, []string{"aside", "first"}},
		{"a missing backup holds nothing", func(s *copies.State) {
			s.Backups[1].Failure, s.Backups[1].Problem = swarm.BackupMissing, "gone"
		}, 2, nil},
		{"a local cluster forgets what down deleted", func(s *copies.State) { s.Cluster.Settings.Local = true }, 1, []string{"first"}},
		{"nothing is held until all managers can store an abandonment", func(s *copies.State) { s.Nodes[0].Role = swarm.RoleManager }, 1, nil},
	} {
		t.Run(c.claim, func(t *testing.T) {
			backup := func(id string, slots swarm.SlotSet, began int) swarm.Backup {
				return swarm.Backup{Volume: volume, ID: id, Node: "w1", Slots: slots, Began: hour(began), Ended: hour(began), Stamp: stamp(2, 2)}
			}
			s := copies.State{
				Now:     hour(9),
				Nodes:   []swarm.Node{node("w1", swarm.NodeReady, swarm.AsideCopy{Volume: volume, ID: "aside", Since: hour(5), Stamp: stamp(2, 2)})},
				Backups: []swarm.Backup{backup("first", "1", 4), backup("second", "2", 3)},
			}
			c.change(&s)
			expectIDs(t, copies.Of(volume, s).Awaiting(c.slot, s), c.want...)
		})
	}
}
