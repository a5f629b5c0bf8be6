package volumebackup

import (
	"bytes"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// A manifestKey authenticates manifests. A manifest is a copy of a backup's record that is stored
// with its file, in the format "HMAC JSON". Without the HMAC, any node could have its own data
// restored into any volume.
type manifestKey []byte

// newManifestKey derives the key from a secret that is part of cluster backups and never changes.
func newManifestKey(view *store.View) (manifestKey, error) {
	cluster, _ := view.Cluster()
	if len(cluster.SecretName) == 0 {
		return nil, errors.New("the cluster has no secret")
	}
	purpose := "manifests of volume backups"
	if cluster.Epoch.Rehearsal() { // it shares the secret with the original, which must never import its backups
		purpose += " in " + string(cluster.Epoch)
	}
	return hkdf.Key(sha256.New, cluster.SecretName, nil, purpose, sha256.Size)
}

func (k manifestKey) mac(record []byte) []byte {
	mac := hmac.New(sha256.New, k)
	mac.Write(record)
	return hex.AppendEncode(nil, mac.Sum(nil))
}

func (k manifestKey) encode(backup swarm.Backup) ([]byte, error) {
	record, err := json.Marshal(backup)
	return append(append(k.mac(record), ' '), record...), err
}

// decode returns false for a manifest that is corrupt or was written by another cluster.
func (k manifestKey) decode(manifest []byte) (backup swarm.Backup, ok bool) {
	mac, record, _ := bytes.Cut(manifest, []byte(" "))
	ok = hmac.Equal(mac, k.mac(record)) && json.Unmarshal(record, &backup) == nil
	return backup, ok
}
