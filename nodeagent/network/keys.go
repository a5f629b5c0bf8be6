package network

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/vishvananda/netlink"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/swarm"
)

// keyFile begins the names of files with private keys; the edition follows. They
// are in the form that `wg set … private-key FILE` takes.
const keyFile = "wireguard."

// keyDirs returns the directory of the private keys, and the one that must not have them. They are on disk, so that a
// node rejoins its networks after a reboot without a manager, unless autolock promises that the disk has no key.
func (o Options) keyDirs() (dir, other string) {
	if o.Autolocked != nil && o.Autolocked() {
		return o.RunDir, o.Dir
	}
	return o.Dir, o.RunDir
}

// placeKeys moves the private keys after autolock has been turned on or off.
func (n *Network) placeKeys() error {
	dir, other := n.options.keyDirs()
	if len(n.keys) == 0 || filepath.Dir(n.keys[0].file) == filepath.Clean(dir) {
		return nil
	}
	keys, err := loadKeys(dir, other)
	if err == nil {
		n.keys = keys
	}
	return err
}

// loadKeys reads this node's keys, by edition. A node that has none makes one.
// Those in the folder former are moved.
func loadKeys(dir, former string) ([]ownKey, error) {
	if err := moveKeys(former, dir); err != nil {
		return nil, err
	}
	files, err := filepath.Glob(filepath.Join(dir, keyFile+"*"))
	if err != nil {
		return nil, err
	}
	var keys []ownKey
	for _, file := range files {
		edition, err := strconv.ParseUint(strings.TrimPrefix(filepath.Base(file), keyFile), 10, 64)
		if err != nil {
			continue // it is none of ours
		}
		private, err := readKey(file)
		if err != nil {
			return nil, err
		}
		keys = append(keys, ownKey{swarm.NodeKey{Edition: edition, Public: private.PublicKey().String()}, file})
	}
	if len(keys) == 0 {
		first, err := makeKey(dir, 0)
		return []ownKey{first}, err
	}
	slices.SortFunc(keys, byEdition)
	return keys, nil
}

// moveKeys takes keys from one folder to another, which may be on another disk.
// They replace what is there: the last build that ran has used them.
func moveKeys(from, to string) error {
	files, err := filepath.Glob(filepath.Join(from, keyFile+"*"))
	if err != nil {
		return err
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err == nil {
			err = atomicfile.WriteFile(filepath.Join(to, filepath.Base(file)), text)
		}
		if err == nil {
			err = os.Remove(file)
		}
		if err != nil {
			return fmt.Errorf("move WireGuard key: %w", err)
		}
	}
	return nil
}

func byEdition(a, b ownKey) int { return cmp.Compare(a.Edition, b.Edition) }

func readKey(file string) (wgtypes.Key, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return wgtypes.Key{}, fmt.Errorf("read WireGuard key: %w", err)
	}
	key, err := wgtypes.ParseKey(strings.TrimSpace(string(text)))
	if err != nil {
		return wgtypes.Key{}, fmt.Errorf("read WireGuard key: %s is not a valid key; remove it and the daemon will generate a new one", file)
	}
	return key, nil
}

func makeKey(dir string, edition uint64) (ownKey, error) {
	private, err := wgtypes.GeneratePrivateKey()
	if err != nil {
		return ownKey{}, fmt.Errorf("generate WireGuard key: %w", err)
	}
	file := filepath.Join(dir, keyFile+strconv.FormatUint(edition, 10))
	if err := atomicfile.WriteFile(file, []byte(private.String()+"\n")); err != nil {
		return ownKey{}, fmt.Errorf("save WireGuard key: %w", err)
	}
	return ownKey{swarm.NodeKey{Edition: edition, Public: private.PublicKey().String()}, file}, nil
}

// renewKeys makes the key of the edition that the managers ask for, and drops
// those that no other node uses any more.
func (n *Network) renewKeys(cfg Config) error {
	wanted, used := editions(cfg)
	if wanted == nil {
		return nil // this node is in no cluster, or not yet
	}
	err := n.dropKeys(func(edition uint64) bool { return edition == *wanted || edition+1 == *wanted && used[edition] })
	if err != nil || slices.ContainsFunc(n.keys, func(k ownKey) bool { return k.Edition == *wanted }) {
		return err
	}
	dir, _ := n.options.keyDirs()
	key, err := makeKey(dir, *wanted)
	if err != nil {
		return err
	}
	n.keys = append(n.keys, key)
	slices.SortFunc(n.keys, byEdition)
	return nil
}

// dropKeys removes the keys that are not to be kept; nil keeps none.
func (n *Network) dropKeys(keep func(edition uint64) bool) error {
	var left []ownKey
	for _, key := range n.keys {
		if keep != nil && keep(key.Edition) {
			left = append(left, key)
		} else if err := os.Remove(key.file); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove WireGuard key: %w", err)
		}
	}
	n.keys = left
	return nil
}

// editions returns that of the key which this node should have, if anybody says,
// and those that other nodes have keys of.
func editions(cfg Config) (wanted *uint64, used map[uint64]bool) {
	used = map[uint64]bool{}
	for _, node := range cfg.Nodes {
		if node.ID == cfg.Node {
			wanted = &node.Edition
			continue
		}
		for _, key := range node.Keys {
			used[key.Edition] = true
		}
	}
	return wanted, used
}

// tell notes which keys other nodes are to know: the newest, and those by which
// anything is still sent.
func (n *Network) tell() {
	var told []swarm.NodeKey
	for i, key := range n.keys {
		sends := false
		for _, h := range n.want.host.Routes {
			sends = sends || h.Link == n.names.conduit(key.Edition)
		}
		if sends || i == len(n.keys)-1 {
			told = append(told, key.NodeKey)
		}
	}
	n.reports.Lock()
	defer n.reports.Unlock()
	n.told = told
}

// Keys are the public keys that other nodes need for encrypted networks. They
// change with a Set or a Check.
func (n *Network) Keys() []swarm.NodeKey {
	n.reports.Lock()
	defer n.reports.Unlock()
	if !CanEncrypt() {
		return nil // the managers then leave new networks unencrypted, and say so
	}
	return slices.Clone(n.told)
}

// CanEncrypt reports whether the host has WireGuard, or TUN devices to run it in user space.
var CanEncrypt = sync.OnceValue(func() bool {
	_, noTUN := os.Stat("/dev/net/tun")
	_, noWireGuard := netlink.GenlFamilyGet("wireguard") // this loads the module
	return noTUN == nil || noWireGuard == nil
})

// FarEnds lists the nodes that this one reaches by conduits, by node and edition.
func (n *Network) FarEnds() ([]swarm.WireGuardPeer, error) {
	n.mu.Lock()
	nodes, keys := n.last.Nodes, n.keys
	n.mu.Unlock()
	holders := map[string]swarm.NodeID{}
	for _, node := range nodes {
		for _, key := range node.Keys {
			holders[key.Public] = node.ID
		}
	}

	var ends []swarm.WireGuardPeer
	for _, key := range keys {
		found, err := n.kernel.farEnds(n.names.conduit(key.Edition))
		if errors.Is(err, fs.ErrNotExist) {
			continue // there is no encrypted network
		}
		if err != nil {
			return nil, fmt.Errorf("list WireGuard peers: %w", err)
		}
		for public, end := range found {
			end.Node, end.Edition = holders[public], key.Edition
			ends = append(ends, end)
		}
	}
	slices.SortFunc(ends, func(a, b swarm.WireGuardPeer) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Edition, b.Edition))
	})
	return ends, nil
}
