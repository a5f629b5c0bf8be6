package volumebackup

import (
	"context"
	"crypto/sha256"
	"io"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/gitswarm/gitswarm/internal/backupkey"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// giveSecret completes the cluster, which then encrypts its backups.
func (c *cluster) giveSecret() {
	c.do(store.Command{PutCluster: &swarm.Cluster{ID: "c1", SecretName: []byte("secret")}})
}

func (c *cluster) download(id string) (string, error) {
	_, content, err := c.OpenBackup(c.Context(), "shop/data", id)
	if err != nil {
		return "", err
	}
	defer content.Close()
	data, err := io.ReadAll(content)
	return string(data), err
}

// decrypt returns what age makes of a backup's file with the given keys, or "".
func (c *cluster) decrypt(b swarm.Backup, keys string) string {
	identities, _ := age.ParseIdentities(strings.NewReader(keys))
	contents, err := age.Decrypt(strings.NewReader(c.get(fileKey(b.Node, b.ID))), identities...)
	if err != nil {
		return ""
	}
	data, _ := io.ReadAll(contents)
	return string(data)
}

// spareKeysOn returns the keys on a node's disk.
func (c *cluster) spareKeysOn(node swarm.NodeID) string {
	view := c.Store.View()
	return c.get(fileKey(node, spareKeyFile(view, node, false))) + c.get(fileKey(node, spareKeyFile(view, node, true)))
}

func TestEncryptedBackupsRestoreAndOpenWithAge(t *testing.T) {
	for _, policy := range []swarm.BackupPolicy{dumps(), archives()} {
		inRestorable(t, policy, func(c restorable) {
			c.giveSecret()
			c.set("n1", "ana@example.org")
			c.advance(time.Minute)
			c.backUp()
			c.advance(time.Minute)
			b := c.lastBackup()
			c.want("readable on its node", strings.Contains(c.get(fileKey(b.Node, b.ID)), "ana@"), false)
			c.want("size", b.Size, int64(len("ana@example.org")))
			key, err := c.BackupTargets().Key(c.Context(), swarm.NoBackupTarget)
			c.want("error", err, nil)
			c.want("output of age", c.decrypt(b, key), "ana@example.org")

			c.set("n1", "dropped")
			c.beginRestore(control.RestoreRequest{Backup: b.ID})
			c.advance(time.Minute)
			c.want("volume", c.get("n1"), "ana@example.org")
		})
	}
}

func TestModifiedOrSwappedEncryptedFilesAreCorrupt(t *testing.T) {
	for _, swapped := range []bool{false, true} {
		inCluster(t, dumps(), func(c *cluster) {
			c.giveSecret()
			first := c.backUp()
			c.set("n1", "more rows")
			second := c.backUp()
			file := c.get(fileKey("n2", second.ID)) + "x"
			if swapped {
				file = c.get(fileKey("n2", first.ID))
			}
			c.fail("read", errInjected)
			_, err := c.download(second.ID)
			c.wantError(err, errInjected.Error())
			c.want("good after an outage", c.lastBackup().Good(), true)

			c.fail("read", nil)
			c.set(fileKey("n2", second.ID), file)
			_, err = c.download(second.ID)
			c.wantError(err, "corrupt")
			c.want("failure", c.lastBackup().Failure, swarm.BackupCorrupt)
		})
	}
}

func TestUnencryptedBackupsStayReadableAndGetEncrypted(t *testing.T) {
	inCluster(t, dumps(), func(c *cluster) {
		sum := sha256.New()
		sum.Write([]byte("backup 1"))
		c.seed("1", func(b *swarm.Backup) { b.Digest = digestOf(sum) })
		wantReadable := func(encrypted, recorded bool) {
			t.Helper()
			data, err := c.download("1")
			c.want("error", err, nil)
			c.want("download", data, "backup 1")
			c.want("file is encrypted", c.get("n2/1") != "backup 1", encrypted)
			c.want("recorded as encrypted", c.lastBackup().Encrypted, recorded)
		}
		c.space.Store(swarm.NodeID("n2"), 0)
		c.giveSecret()
		c.advance(time.Minute)
		wantReadable(false, false)

		c.space.Clear()
		c.advance(10 * time.Minute)
		wantReadable(true, true)

		c.do(store.Command{AmendBackup: &store.AmendBackup{Volume: "shop/data", ID: "1", Node: new(swarm.NodeID("n2"))}})
		wantReadable(true, false) // as in a cluster that was restored from an older state
	})
}

func TestSpareKeysOpenBackupsUntilTheClusterKeyIsSaved(t *testing.T) {
	for name, want := range map[string]struct {
		managers    []swarm.NodeID
		constraints []string
		readers     string // whose keys open the backup, which n2 stores
	}{
		"on a worker":                 {readers: "n1"},
		"on the manager":              {managers: []swarm.NodeID{"n1"}, readers: "n2"},
		"constrained to the manager":  {managers: []swarm.NodeID{"n1"}, constraints: []string{"node.role == manager"}},
		"constrained, and one worker": {constraints: []string{"node.id == n1"}, readers: "n1"},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, dumps(), func(c *cluster) {
				c.giveSecret()
				c.deploy("shop", dumps(), func(s *swarm.Service) { s.Constraints = want.constraints })
				for _, id := range want.managers {
					c.do(store.Command{By: "ana", PutNode: &swarm.Node{ID: id, Role: swarm.RoleManager}})
				}
				readers := func(b swarm.Backup) (nodes string) {
					for _, node := range []swarm.NodeID{"n1", "n2"} {
						if c.decrypt(b, c.spareKeysOn(node)) == "rows" {
							nodes += string(node)
						}
					}
					return nodes
				}
				c.want("readers", readers(c.backUp()), want.readers)

				_, err := c.BackupTargets().Key(c.Context(), swarm.NoBackupTarget)
				c.want("error", err, nil)
				c.advance(time.Minute)
				c.backUp()
				c.want("spare keys", c.spareKeysOn("n1")+c.spareKeysOn("n2"), "")
			})
		})
	}
}

// encryptedFiles stands in for nodes whose every backup contains its own ID, encrypted.
type encryptedFiles struct {
	uploader
	key backupkey.Key
}

func (n encryptedFiles) ReadBackup(_ context.Context, b swarm.Backup, to io.Writer) error {
	return n.key.Encrypt(to, nil, func(to io.Writer) error { _, err := io.WriteString(to, b.ID); return err })
}

func testUploadOfEncryptedFile(c *bucketCluster) {
	cluster, _ := c.Store.View().Cluster()
	cluster.SecretName = []byte("secret")
	c.do(store.Command{PutCluster: &cluster})
	key, _ := backupkey.Of(cluster)
	c.Nodes = encryptedFiles{key: key}
	sum, now := sha256.New(), c.Store.Now()
	sum.Write([]byte("a"))
	c.do(store.Command{PutBackup: &swarm.Backup{
		Volume: "shop/data", ID: "a", Node: "n1", Began: now, Ended: now, Digest: digestOf(sum), Encrypted: true, Offsite: swarm.OffsiteCopy{Target: "s3"},
	}})
	c.must(c.uploadPending(c.Context(), "s3"))
	var uploaded strings.Builder
	c.must(c.readOffsite(c.Context(), c.Backups()[0], &uploaded))
	if uploaded.String() != "a" {
		c.Errorf("the target has %q, want the backup's contents", uploaded.String())
	}
}
