package network

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// TestAKeyLeavesTheDiskAndStaysTheSame: other nodes notice nothing of an upgrade
// from a build that kept keys in the data folder.
func TestAKeyLeavesTheDiskAndStaysTheSame(t *testing.T) {
	disk, run := t.TempDir(), t.TempDir()
	older, err := makeKey(disk, 3)
	check(t, err)

	for range 2 { // the second one is a restart
		keys, err := loadKeys(run, disk)
		check(t, err)
		if len(keys) != 1 || keys[0].NodeKey != older.NodeKey || filepath.Dir(keys[0].file) != run {
			t.Errorf("the key %v became %v", older, keys)
		}
	}
	if left, err := os.ReadDir(disk); err != nil || len(left) > 0 {
		t.Errorf("on the disk are still %v, %v", left, err)
	}
}

func TestKeysAreOnDiskUnlessAutolockIsOn(t *testing.T) {
	n := newFakeNetwork(t, newFake())
	for i, locked := range []bool{false, true, true, false} {
		n.options.Autolocked = func() bool { return locked }
		before := n.keys[0].NodeKey
		check(t, n.placeKeys())
		if n.keys[0].NodeKey != before {
			t.Errorf("the key %v became %v", before, n.keys[0])
		}
		check(t, n.renewKeys(parseConfig(t, fmt.Sprint("node n1 192.0.2.1:4789 ", 7*(i+1)))))
		onDisk, err := filepath.Glob(filepath.Join(n.options.Dir, keyFile+"*"))
		if err != nil || len(n.keys) != 1 || n.keys[0].NodeKey == before || locked != (len(onDisk) == 0) {
			t.Errorf("with autolock %t, the keys are %v, and the disk has %v: %v", locked, n.keys, onDisk, err)
		}
	}
}
