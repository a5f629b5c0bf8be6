//go:build packages

package packages

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestMachineAddInstallsAndJoinsOverSSH adds one host as a user who needs sudo, and another as root
// from a matching package. Repeating either command must change nothing.
func TestMachineAddInstallsAndJoinsOverSSH(t *testing.T) {
	first := newMachine(t)
	first.run("apt-get install -y " + first.upload(built.current, ".deb"))
	first.run("gitswarm init")
	first.run("apt-get install -y --no-install-recommends openssh-client; ssh-keygen -q -t ed25519 -N '' -f /root/key")
	key := first.run("cat /root/key.pub")

	second := newMachine(t)
	second.run("apt-get install -y --no-install-recommends crun nftables iproute2 sudo")
	second.enableSSH("ana", key)
	second.run("echo 'ana ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/ana")
	fingerprint := strings.Fields(second.run("ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub"))[1]
	add := "gitswarm node add --identity /root/key ana@" + second.Address
	first.expectFailure(add, "has an unknown host key", fingerprint, "--host-key")
	first.expectFailure(add+" --host-key SHA256:other", "has an unknown host key", fingerprint)
	first.expectFailure(add+" --role leader", "must be worker or manager")

	// Simulate a partial earlier installation.
	second.run("mkdir -p /usr/local/bin && touch /usr/local/bin/gitswarm && chmod +x /usr/local/bin/gitswarm")
	add += " --host-key " + fingerprint
	expect(t, "first add", first.run(add), second.Name+" joined as worker")
	expect(t, "repeated add", first.run(add), "nothing was changed")
	first.expectFailure(add+" --role manager", "gitswarm node promote "+second.Name)

	third := newMachine(t)
	third.enableSSH("root", key)
	copyFile(t, filepath.Join(first.Disk, "root"), built.current, "*.deb")
	first.run("ssh-keyscan -t ed25519 " + third.Address + " > .ssh/known_hosts")
	add = "gitswarm node add --identity /root/key --role manager --package /root root@" + third.Address
	expect(t, "add with a package", first.run(add), third.Name+" joined as manager")
	expect(t, "repeated add", first.run(add), "nothing was changed")
	expect(t, "node list", first.run("gitswarm node ls"), second.Name, third.Name)

	third.run("rm /etc/ssh/ssh_host_*; ssh-keygen -A; systemctl restart ssh")
	first.expectFailure(add, "the host key of", "has changed")
}

// enableSSH starts sshd and authorizes key for user.
func (m *machine) enableSSH(user, key string) {
	m.t.Helper()
	m.run("apt-get install -y --no-install-recommends openssh-server")
	home := "/root"
	if user != "root" {
		home = "/home/" + user
		m.run("useradd --create-home --shell /bin/sh " + user)
	}
	must(m.t, os.MkdirAll(filepath.Join(m.Disk, home, ".ssh"), 0o700))
	must(m.t, os.WriteFile(filepath.Join(m.Disk, home, ".ssh/authorized_keys"), []byte(key), 0o600))
	m.run("chown -R " + user + ": " + home + "/.ssh; systemctl start ssh")
}

// expectFailure checks that a shell command fails with output that contains all parts.
func (m *machine) expectFailure(line string, parts ...string) {
	m.t.Helper()
	text, err := m.tryRun(line)
	if err == nil {
		m.t.Errorf("%s succeeded, want an error: %s", line, text)
		return
	}
	expect(m.t, line, err.Error(), parts...)
}

func copyFile(t *testing.T, to, dir, pattern string) {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(dir, pattern))
	must(t, err)
	for _, file := range found {
		_, err := command(t.Context(), ".", "cp", "-r", file, to)
		must(t, err)
	}
}
