package network

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"github.com/gitswarm/gitswarm/nodeagent/network/namespace"
)

// Connection tracking forgets a TCP connection that one side has closed after 60 s of silence. Its
// NAT mapping goes with it, so a slower response never reaches the client. The timeout is raised to
// the hour that kube-proxy uses.
const (
	closeWaitKey     = "net/netfilter/nf_conntrack_tcp_timeout_close_wait"
	closeWaitSeconds = 3600
)

// setCloseWait is a change that sets that timeout, in seconds.
type setCloseWait struct{ seconds int }

func (c setCloseWait) String() string {
	return fmt.Sprintf("%s %s=%d", restoreSysctls, closeWaitKey, c.seconds)
}

func (c setCloseWait) on(w kernelState, space string) { w.space(space).CloseWait = c.seconds }

// closeWait returns the host's timeout, or 0 while connection tracking is not loaded.
func (k *linux) closeWait() (seconds int, err error) {
	err = namespace.Enter(k.host, func() error {
		s, err := openSettings()
		if err != nil {
			return err
		}
		defer s.close()
		seconds, _ = strconv.Atoi(s.get(closeWaitKey))
		return nil
	})
	return seconds, err
}

// diffCloseWait returns the change that raises the host's timeout. A longer one is left alone.
func diffCloseWait(host *space) []change {
	if host.CloseWait == 0 || host.CloseWait >= closeWaitSeconds {
		return nil
	}
	return []change{setCloseWait{closeWaitSeconds}}
}

func (n *Network) closeWaitFile() string { return filepath.Join(n.options.Dir, "close_wait.was") }

// raiseCloseWait raises the host's timeout, first recording what it was.
func (n *Network) raiseCloseWait(host *space) error {
	changes := diffCloseWait(host)
	if len(changes) == 0 {
		return nil
	}
	if err := os.WriteFile(n.closeWaitFile(), []byte(strconv.Itoa(host.CloseWait)), 0o600); err != nil {
		return fmt.Errorf("save previous connection tracking timeout: %w", err)
	}
	return n.kernel.apply("", changes)
}

// restoreCloseWait undoes raiseCloseWait.
func (n *Network) restoreCloseWait() error {
	text, err := os.ReadFile(n.closeWaitFile())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if seconds, _ := strconv.Atoi(string(text)); seconds > 0 { // a crash may have left the file empty
		err = n.kernel.apply("", []change{setCloseWait{seconds}})
	}
	if err != nil {
		return fmt.Errorf("restore connection tracking timeout: %w", err)
	}
	return os.Remove(n.closeWaitFile())
}
