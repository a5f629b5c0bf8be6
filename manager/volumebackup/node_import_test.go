package volumebackup

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/nodeagent/backups"
	"github.com/gitswarm/gitswarm/swarm"
)

// manifestAgents lists backups from a real directory for each node.
type manifestAgents struct {
	*agents
	dir string
}

func (a manifestAgents) files(node swarm.NodeID) backups.Files {
	return backups.Files{Dir: filepath.Join(a.dir, string(node))}
}

func (a manifestAgents) BackupManifests(_ context.Context, node swarm.NodeID, to io.Writer) error {
	if err := a.fault("list"); err != nil {
		return err
	}
	_, err := a.files(node).ReadManifests(to)
	return err
}

func (a manifestAgents) ServeBackup(_ context.Context, node swarm.NodeID, request swarm.BackupRequest) error {
	return a.files(node).WriteManifest(request.Volume, request.ID, request.Manifest)
}

func TestBackupRecordsFollowFilesOnNodes(t *testing.T) {
	inCluster(t, dumps(), func(c *cluster) {
		c.stepDown()
		nodes := manifestAgents{c.agents, c.TempDir()}
		c.Nodes = nodes
		c.do(store.Command{PutCluster: &swarm.Cluster{SecretName: []byte("secret")}})
		c.setNode("n3", swarm.NodeReady)
		stamped := func(b *swarm.Backup) { b.Stamp.UID = "uid" }
		c.seed("deleted", stamped)
		c.seed("kept", stamped) // its manifest could not be stored
		dir := filepath.Join(nodes.files("n2").Dir, "shop", "data")
		c.want("create directory", os.MkdirAll(dir, 0o700), nil)
		c.want("create file", os.WriteFile(filepath.Join(dir, "kept"), nil, 0o600), nil)
		move := func(from, to swarm.NodeID) {
			c.want("move files", os.Rename(nodes.files(from).Dir, nodes.files(to).Dir), nil)
		}
		recorded := func() string {
			var found []string
			for _, b := range c.Backups() {
				found = append(found, fileKey(b.Node, b.ID))
			}
			return strings.Join(found, " ")
		}

		c.setNode("n2", swarm.NodeUnknown)
		if err := c.checkImported("shop/data"); err == nil {
			c.Error("a restore may choose a backup before its node has connected")
		}
		c.setNode("n2", swarm.NodeReady)
		c.fail("list", errInjected)
		c.lead()
		c.advance(time.Minute)
		c.want("backups while the node does not respond", recorded(), "n2/deleted n2/kept")
		if err := c.refreshCopies(c.Context(), "shop/data"); err == nil {
			c.Error("a restore may choose a backup although its node has not listed the newer ones")
		}

		c.fail("list", nil)
		c.advance(5 * time.Minute)
		c.want("backups after it has responded", recorded(), "n2/kept")
		c.want("choosing a backup", c.refreshCopies(c.Context(), "shop/data"), nil)

		move("n2", "n3")
		c.awaitImports(c.Context())
		c.want("backups after the file has moved", recorded(), "n3/kept")

		c.stopTasks() // or a new backup would replace the missing one
		move("n3", "unmounted")
		c.advance(time.Hour)
		c.want("backups while the disk is unmounted", recorded(), "")

		move("unmounted", "n3")
		c.awaitImports(c.Context())
		c.want("backups once it is mounted again", recorded(), "n3/kept")
	})
}

func TestBackupsOfASupersededSiteAreNotImportedWhenItsNodeJoins(t *testing.T) {
	inCluster(t, dumps(), func(c *cluster) {
		c.stepDown()
		nodes := manifestAgents{c.agents, c.TempDir()}
		c.Nodes = nodes
		restored := c.Store.Now().Add(-time.Hour)
		epoch := swarm.Epoch("").Next(restored, "new", false)
		c.do(store.Command{PutCluster: &swarm.Cluster{SecretName: []byte("secret"), Epoch: epoch, RestoredFrom: restored.Add(-time.Hour)}})
		c.do(store.Command{PutVolume: &swarm.KeptVolume{
			ID: "shop/files", Node: "n1", Stamp: swarm.VolumeStamp{UID: "uid", Generation: 2, Since: restored, Epoch: epoch},
		}})
		dir := filepath.Join(nodes.files("n2").Dir, "shop", "files")
		c.want("create directory", os.MkdirAll(dir, 0o700), nil)
		for id, began := range map[string]time.Time{"before": restored.Add(-time.Minute), "after": restored.Add(time.Minute)} {
			c.want("create file", os.WriteFile(filepath.Join(dir, id), nil, 0o600), nil)
			c.storeManifest(c.Context(), swarm.Backup{
				Volume: "shop/files", ID: id, Node: "n2", Began: began, Ended: began, Stamp: swarm.VolumeStamp{UID: "uid", Generation: 1},
			})
		}
		c.lead()
		c.awaitImports(c.Context())
		var imported []string
		for _, b := range c.Store.View().BackupsOf("shop/files") {
			imported = append(imported, b.ID)
		}
		c.want("imported backups", strings.Join(imported, " "), "before")
	})
}

func TestBackupOfOlderBuildKeepsItsRecordWhileItsDiskIsUnmounted(t *testing.T) {
	inCluster(t, dumps(), func(c *cluster) {
		c.stepDown()
		nodes := manifestAgents{c.agents, c.TempDir()}
		c.Nodes = nodes
		c.do(store.Command{PutCluster: &swarm.Cluster{SecretName: []byte("secret")}})
		c.seed("old")
		c.lead()
		c.awaitImports(c.Context())
		c.want("number of backups", len(c.Backups()), 1)
		c.want("failure", c.lastBackup().Failure, swarm.BackupMissing)

		dir := filepath.Join(nodes.files("n2").Dir, "shop", "data")
		c.want("create directory", os.MkdirAll(dir, 0o700), nil)
		c.want("create file", os.WriteFile(filepath.Join(dir, "old"), nil, 0o600), nil)
		c.awaitImports(c.Context())
		c.want("it counts once the disk is mounted", c.lastBackup().Good(), true)
	})
}
