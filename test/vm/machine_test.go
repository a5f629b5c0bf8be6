//go:build vm

package vm

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// timeout bounds each wait. Emulation on a busy host is a hundred times slower than hardware.
const timeout = 30 * time.Minute

// kernelArgs relax systemd's startup timeouts. The shutdown timeouts are unchanged, because they
// are under test. Without norandmaps, QEMU translates the shared libraries again for every process.
const kernelArgs = "root=/dev/vda ro console=ttyS0 net.ifnames=0 loglevel=6 nosoftlockup no_timer_check " +
	"mitigations=off norandmaps init_on_alloc=0 " +
	"systemd.default_timeout_start_sec=1800 systemd.service_watchdogs=0 systemd.show_status=false " +
	"systemd.mask=serial-getty@ttyS0.service"

// cpuModel disables the CMPXCHG16B instruction. Under QEMU 7.2, that instruction can leave bits of
// its operand in EFLAGS, which makes the guest's slab allocator double-fault.
const cpuModel = "qemu64,-cx16"

// machine is a VM that the test administers as root over SSH.
type machine struct {
	name, address, mac string
	dir                string // holds its disk, console log and SSH key
	image              string // directory of the base image
	network            *lab.Cluster
	key                ssh.Signer
	masked             []string // systemd units that do not start

	qemu   *exec.Cmd
	client *ssh.Client
}

// newMachine copies the base image and configures it as a cloud provider would.
func newMachine(ctx context.Context, network *lab.Cluster, image, dir string, number int) (*machine, error) {
	m := &machine{
		name: fmt.Sprint("n", number), mac: fmt.Sprintf("52:54:00:00:00:%02x", number), image: image, network: network,
		address: fmt.Sprint(strings.TrimSuffix(lab.Outside, "254"), number),
	}
	m.dir = filepath.Join(dir, m.name)
	_, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		return nil, err
	}
	block, err := ssh.MarshalPrivateKey(private, "")
	if err != nil {
		return nil, err
	}
	if m.key, err = ssh.NewSignerFromKey(private); err != nil {
		return nil, err
	}
	err = errors.Join(os.MkdirAll(m.dir, 0o700),
		os.WriteFile(filepath.Join(m.dir, "key"), pem.EncodeToMemory(block), 0o600),
		command(ctx, m.dir, "cp", "--sparse=always", filepath.Join(image, "disk.img"), "."))
	for path, text := range map[string]string{
		"/etc/hostname":              m.name + "\n",
		"/etc/hosts":                 "127.0.0.1 localhost " + m.name + "\n",
		"/root/.ssh/authorized_keys": string(ssh.MarshalAuthorizedKey(m.key.PublicKey())),
		"/etc/systemd/network/eth0.network": "[Match]\nName=eth0\n[Network]\nLinkLocalAddressing=no\n" +
			"Address=" + m.address + "/24\nGateway=" + lab.Outside + "\n",
	} {
		script := fmt.Sprintf("cd %s\nrm %s\nwrite file %[2]s\nset_inode_field %[2]s mode 0100644\n", filepath.Dir(path), filepath.Base(path))
		err = errors.Join(err,
			os.WriteFile(filepath.Join(m.dir, "file"), []byte(text), 0o600),
			os.WriteFile(filepath.Join(m.dir, "script"), []byte(script), 0o600),
			command(ctx, m.dir, "debugfs", "-w", "-f", "script", "disk.img"))
	}
	return m, errors.Join(err, network.Within(func() error {
		return command(ctx, m.dir, "sh", "-ec", `ip tuntap add "$0" mode tap; ip link set "$0" master br0 up`, "tap-"+m.name)
	}))
}

// powerOn starts QEMU, which is killed when ctx ends.
func (m *machine) powerOn(ctx context.Context) error {
	m.qemu = exec.CommandContext(ctx, "nice", "-n", "5", "qemu-system-x86_64",
		"-accel", "tcg", "-cpu", cpuModel, "-smp", "1", "-m", "2048", "-nodefaults", "-display", "none",
		"-chardev", "file,id=console,path=console.log,append=on", "-serial", "chardev:console",
		"-kernel", filepath.Join(m.image, "vmlinuz"), "-initrd", filepath.Join(m.image, "initrd.img"), "-append", strings.Join(append([]string{kernelArgs}, m.masked...), " systemd.mask="),
		"-drive", "file=disk.img,format=raw,if=virtio", "-device", "virtio-rng-pci",
		"-netdev", "tap,id=net,script=no,downscript=no,ifname=tap-"+m.name,
		"-device", "virtio-net-pci,netdev=net,romfile=,mac="+m.mac)
	m.qemu.Dir, m.qemu.Stderr = m.dir, os.Stderr
	return m.network.Within(m.qemu.Start)
}

// cutPower simulates a power failure. Everything that the guest has not written to its disk is
// lost.
func (m *machine) cutPower() {
	if m.qemu != nil && m.qemu.Process != nil {
		_ = m.qemu.Process.Kill() // it may have exited already
		_ = m.qemu.Wait()         // reports the signal
	}
	m.qemu = nil
	m.disconnect()
}

func (m *machine) disconnect() {
	if m.client != nil {
		m.client.Close()
	}
	m.client = nil
}

// connect waits until the machine accepts an SSH login.
func (m *machine) connect(ctx context.Context) error {
	address := net.JoinHostPort(m.address, "22")
	config := &ssh.ClientConfig{User: "root", Auth: []ssh.AuthMethod{ssh.PublicKeys(m.key)}, HostKeyCallback: ssh.InsecureIgnoreHostKey()}
	return eventually(ctx, m.name+" accepts SSH logins", func() error {
		var conn net.Conn
		err := m.network.Within(func() (err error) {
			conn, err = net.DialTimeout("tcp", address, 10*time.Second)
			return err
		})
		if err != nil {
			return err
		}
		defer context.AfterFunc(ctx, func() { conn.Close() })()
		session, channels, requests, err := ssh.NewClientConn(conn, address, config)
		if err == nil {
			m.client = ssh.NewClient(session, channels, requests)
		}
		return err
	})
}

// stream runs a bash script that stops at the first error.
func (m *machine) stream(ctx context.Context, script string, stdin io.Reader, stdout io.Writer) error {
	if m.client == nil {
		if err := m.connect(ctx); err != nil {
			return err
		}
	}
	session, err := m.client.NewSession()
	if err != nil {
		m.disconnect()
		return fmt.Errorf("%s: %w", m.name, err)
	}
	defer session.Close()
	ctx, cancel := context.WithTimeout(ctx, 2*timeout)
	defer cancel()
	client := m.client // closing only the session would wait for the machine to respond
	defer context.AfterFunc(ctx, func() { client.Close() })()
	var stderr bytes.Buffer
	session.Stdin, session.Stdout, session.Stderr = stdin, stdout, &stderr
	if err := session.Run("set -e; export DEBIAN_FRONTEND=noninteractive\n" + script); err != nil {
		return fmt.Errorf("%s: %s: %w\n%s", m.name, script, err, &stderr)
	}
	return nil
}

// output runs a script and returns its trimmed standard output.
func (m *machine) output(ctx context.Context, script string) (string, error) {
	var stdout bytes.Buffer
	if err := m.stream(ctx, script, nil, &stdout); err != nil {
		return "", fmt.Errorf("%w%s", err, &stdout)
	}
	return strings.TrimSpace(stdout.String()), nil
}

// expect runs a script and fails unless its output contains all parts.
func (m *machine) expect(ctx context.Context, script string, parts ...string) error {
	text, err := m.output(ctx, script)
	for _, part := range parts {
		if err == nil && !strings.Contains(text, part) {
			err = fmt.Errorf("%s: %s: want %q in:\n%s", m.name, script, part, text)
		}
	}
	return err
}

func (m *machine) upload(ctx context.Context, from, to string) error {
	file, err := os.Open(from)
	if err != nil {
		return err
	}
	defer file.Close()
	return m.stream(ctx, fmt.Sprintf("umask 077; mkdir -p %s; cat >%s", filepath.Dir(to), to), file, io.Discard)
}

// installDeb installs a package, and waits for its daemon.
func (m *machine) installDeb(ctx context.Context, deb string) error {
	if err := m.upload(ctx, deb, "/tmp/gitswarm.deb"); err != nil {
		return err
	}
	if err := m.expect(ctx, "dpkg --install /tmp/gitswarm.deb; rm /tmp/gitswarm.deb"); err != nil {
		return err
	}
	return eventually(ctx, "the daemon listens", func() error {
		return m.expect(ctx, "test -S /run/gitswarm/gitswarm.sock; systemctl is-enabled gitswarm", "enabled")
	})
}

// reboot runs `systemctl reboot`, and returns the console's output once the kernel has restarted.
func (m *machine) reboot(ctx context.Context) (shutdown []byte, err error) {
	console := filepath.Join(m.dir, "console.log")
	if err := os.Truncate(console, 0); err != nil {
		return nil, err
	}
	_, _ = m.output(ctx, "systemctl reboot") // the connection may close first
	m.disconnect()
	err = eventually(ctx, m.name+" has shut down", func() (err error) {
		if shutdown, err = os.ReadFile(console); err == nil && !strings.Contains(string(shutdown), "reboot: Restarting system") {
			err = errors.New("the kernel has not restarted")
		}
		return err
	})
	return shutdown, err
}

// eventually retries check until it succeeds, and returns its last error after the timeout.
func eventually(ctx context.Context, claim string, check func() error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		err := check()
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("wait until %s: %w", claim, err)
		case <-time.After(5 * time.Second):
		}
	}
}

func command(ctx context.Context, dir string, args ...string) error {
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir = dir
	if text, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", strings.Join(args, " "), err, text)
	}
	return nil
}
