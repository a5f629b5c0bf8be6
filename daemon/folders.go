package daemon

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/swarm"
)

// lockTimeout is how long a daemon that was just killed may take to exit and release its lock.
const lockTimeout = 2 * time.Second

// lock keeps a second daemon away from the same folders.
func (c Config) lock() (unlock func(), err error) {
	for _, dir := range []string{c.DataDir, c.RunDir} {
		if err := os.MkdirAll(dir, 0o711); err != nil {
			return nil, fmt.Errorf("start the daemon: %w (run it as root, or set --data-dir and --run-dir)", err)
		}
	}
	file, err := os.OpenFile(filepath.Join(c.DataDir, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("lock %s: %w", c.DataDir, err)
	}
	for deadline := time.Now().Add(lockTimeout); syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil; {
		if time.Now().After(deadline) {
			file.Close()
			return nil, fmt.Errorf("lock %s: in use by another daemon: stop that one first", c.DataDir)
		}
		time.Sleep(10 * time.Millisecond)
	}
	return func() { file.Close() }, nil
}

// nodeID is random, made once, and kept.
func (c Config) nodeID() (swarm.NodeID, error) {
	path := filepath.Join(c.DataDir, "node")
	text, err := os.ReadFile(path)
	switch id := strings.TrimSpace(string(text)); {
	case err == nil && id != "":
		return swarm.NodeID(id), nil
	case err == nil:
		return "", fmt.Errorf("read node ID: %s is empty; find this node's ID with `gitswarm node ls` on a manager, and write it to that file", path)
	case !errors.Is(err, fs.ErrNotExist):
		return "", fmt.Errorf("read node ID: %w", err)
	}
	var chance [8]byte
	_, _ = rand.Read(chance[:]) // never fails: crypto/rand ends the program instead
	id := hex.EncodeToString(chance[:])
	if err := atomicfile.WriteFile(path, []byte(id+"\n")); err != nil {
		return "", fmt.Errorf("save node ID: %w", err)
	}
	return swarm.NodeID(id), nil
}

func (c Config) agentSocket() string { return filepath.Join(c.RunDir, "agents.sock") }

// openKeyring opens the manager's keys, or makes them on the first start.
func openKeyring(path string) (*seal.Keyring, error) {
	keyring, err := seal.Open(path, nil)
	if errors.Is(err, fs.ErrNotExist) {
		return seal.Create(path)
	}
	return keyring, err
}

// emptyFolder makes a folder without what a daemon that was killed left in it.
func emptyFolder(path string) (string, error) {
	err := errors.Join(os.RemoveAll(path), os.Mkdir(path, 0o711))
	if err != nil {
		return "", fmt.Errorf("clear directory: %w", err)
	}
	return path, nil
}

// listenPrivately listens on a socket that root alone may use.
func listenPrivately(path string) (net.Listener, error) {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("listen for agents: %w", err)
	}
	listener, err := net.Listen("unix", path)
	if err != nil {
		return nil, fmt.Errorf("listen for agents: %w", err)
	}
	return listener, os.Chmod(path, 0o600)
}
