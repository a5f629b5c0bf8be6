package manager

import (
	"bytes"
	"fmt"
	"sync"
	"testing"

	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/manager/backup"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestLabelsSetAtTheSameTimeAreAllKept(t *testing.T) {
	s := newSite(t)
	var people sync.WaitGroup
	for i := range 20 {
		people.Go(func() {
			if err := s.manager.Label(t.Context(), "n1", map[string]string{fmt.Sprint("label", i): "yes"}, nil, ""); err != nil {
				t.Error(err)
			}
		})
	}
	people.Wait()
	if node, _ := s.config.Store.View().Node("n1"); len(node.Labels) != 20 {
		t.Errorf("%d of 20 labels are kept: %v", len(node.Labels), node.Labels)
	}
}

// TestABackupIsWrittenWithoutARevisionThatIsLost: it is needed most where
// something is broken.
func TestABackupIsWrittenWithoutARevisionThatIsLost(t *testing.T) {
	s := newSite(t)
	lost := codec.DigestBytes([]byte("a revision that no disk has"))
	s.propose(store.Command{PutCluster: &swarm.Cluster{ID: "c1"}})
	s.propose(store.Command{PutSource: &swarm.Source{ID: "main", URL: "file:///srv/main.git"}})
	s.propose(store.Command{AcceptStacks: &store.AcceptStacks{Source: "main", Stacks: []store.AcceptStack{{Name: "shop", Head: swarm.Rendered{Content: lost}}}}})

	var file bytes.Buffer
	key := seal.FormatUnlockKey(seal.NewUnlockKey())
	missing, err := s.manager.Backup(t.Context(), &file, key)
	if err != nil || missing != 1 {
		t.Errorf("it says that %d blobs are missing, want 1 (%v)", missing, err)
	}
	parsed, err := backup.ParseKey(key)
	must(t, err)
	summary, err := backup.Read(&file, parsed, nil)
	must(t, err)
	if len(summary.Missing) != 1 || summary.Missing[0] != lost {
		t.Errorf("the backup lacks %v, want %s", summary.Missing, lost)
	}
}
