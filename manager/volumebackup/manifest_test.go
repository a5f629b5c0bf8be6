package volumebackup

import (
	"bytes"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestOnlyTheClustersOwnManifestsAreAccepted(t *testing.T) {
	key, backup := manifestKey("ours"), swarm.Backup{Volume: "shop/data", ID: "20261221-031500", Digest: "sha256:1"}
	manifest, err := key.encode(backup)
	if err != nil {
		t.Fatal(err)
	}
	if got, ok := key.decode(manifest); !ok || got.ID != backup.ID || got.Digest != backup.Digest {
		t.Errorf("decode = %+v, %t", got, ok)
	}
	if _, ok := manifestKey("theirs").decode(manifest); ok {
		t.Error("another cluster accepted the manifest")
	}
	if _, ok := key.decode(bytes.Replace(manifest, []byte("shop/data"), []byte("bank/data"), 1)); ok {
		t.Error("a modified manifest was accepted")
	}
}
