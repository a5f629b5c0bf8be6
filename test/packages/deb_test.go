//go:build packages

package packages

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// TestDebInstallUpgradeAndRemove covers the package's lifecycle, from installation to purge.
func TestDebInstallUpgradeAndRemove(t *testing.T) {
	m := newMachine(t)
	m.run("apt-get install -y " + m.upload(built.before, ".deb"))
	expect(t, "service state", m.run("systemctl is-enabled gitswarm; systemctl is-active gitswarm"), "enabled", "\nactive")
	t.Logf("%s", m.run("gitswarm doctor"))
	repo := m.deployHello("hello-deb")
	m.checkService()
	m.run(writeLegacyConfig)
	m.checkUpgrade(repo)
	m.checkLegacyConfig()
	m.checkSocketGroup()
	m.checkConfigPreserved()
	m.checkRemove()
	m.checkPurge()
}

func (m *machine) checkService() {
	m.t.Helper()
	expect(m.t, "systemctl status", m.run("systemctl status --no-pager gitswarm"), "Active: active (running)", "/usr/bin/gitswarm daemon")
	expect(m.t, "journal", m.run("journalctl --no-pager -u gitswarm"), "msg=")
	m.run("zcat /usr/share/doc/gitswarm/changelog.Debian.gz | grep -q '^gitswarm ('")
}

// checkSocketGroup follows the advice that a user without root gets.
func (m *machine) checkSocketGroup() {
	m.t.Helper()
	m.run("getent group gitswarm | grep -q ':$' && useradd ana")
	expect(m.t, "status as a user", m.run("! runuser -u ana gitswarm status 2>&1"), "`sudo usermod -aG gitswarm $USER`")
	m.run("usermod -aG gitswarm ana && runuser -u ana gitswarm ps")
}

// checkConfigPreserved checks that an upgrade replaces an unmodified configuration file, and keeps
// a modified one without prompting.
func (m *machine) checkConfigPreserved() {
	m.t.Helper()
	m.run("echo '# of an earlier version' | tee -a /usr/share/gitswarm/daemon.yaml >>/etc/gitswarm/daemon.yaml")
	m.run("apt-get install -y --reinstall " + m.upload(built.current, ".deb"))
	m.run("cmp /etc/gitswarm/daemon.yaml /usr/share/gitswarm/daemon.yaml && ! grep 'of an earlier version' /etc/gitswarm/daemon.yaml")
	m.run("echo 'log_level: debug' >>/etc/gitswarm/daemon.yaml; echo '# of an earlier version' >>/usr/share/gitswarm/daemon.yaml")
	m.run("apt-get install -y --reinstall " + m.upload(built.current, ".deb"))
	m.run("grep -q '^log_level: debug' /etc/gitswarm/daemon.yaml")
}

// checkUpgrade checks that containers survive both the package upgrade and the daemon upgrade.
func (m *machine) checkUpgrade(repo *lab.Repo) {
	m.t.Helper()
	containers, daemon := m.containers(), m.run("systemctl show -P MainPID gitswarm")
	expect(m.t, "package upgrade", m.run("apt-get install -y "+m.upload(built.current, ".deb")), "gitswarm cluster upgrade")
	if now := m.run("systemctl show -P MainPID gitswarm"); now != daemon {
		m.t.Errorf("the package restarted the daemon: PID changed from %s to %s", daemon, now)
	}
	m.expectSameContainers("after the package upgrade", containers)

	// The old daemon must keep working with the new files installed.
	must(m.t, repo.Write(map[string]string{"web/.env": "TAG=v2\nREGISTRY=" + shared.Registry + "\n"}))
	commit, err := repo.Push("hello, again")
	must(m.t, err)
	m.run("gitswarm status --wait --timeout 60s --revision " + commit)

	containers = m.containers()
	text := m.run("gitswarm cluster upgrade --check && gitswarm cluster upgrade")
	expect(m.t, "gitswarm cluster upgrade", text, "would get", " runs ")
	m.expectSameContainers("after gitswarm cluster upgrade", containers)
	expect(m.t, "repeated upgrade", m.run("gitswarm cluster upgrade --check"), " runs ")
	m.run("gitswarm doctor")
	m.run("gitswarm status --wait --timeout 60s --revision " + commit)
}

// checkRemove checks that removing the package stops all containers, and that reinstalling it
// starts them again.
func (m *machine) checkRemove() {
	m.t.Helper()
	expect(m.t, "package removal", m.run("apt-get remove -y gitswarm 2>&1"), "/var/lib/gitswarm keeps volumes")
	if left := m.containers(); len(left) > 0 {
		m.t.Errorf("containers still running after removal: %v", left)
	}
	m.run("test -d /var/lib/gitswarm/volumes")
	m.run("apt-get install -y " + m.upload(built.current, ".deb"))
	must(m.t, lab.Poll(m.t.Context(), time.Minute, "the containers are running again", func() bool { return len(m.containers()) == 3 }))
}

// checkPurge checks that a purge deletes data only after confirmation.
func (m *machine) checkPurge() {
	m.t.Helper()
	expect(m.t, "unconfirmed purge", m.run("apt-get purge -y gitswarm 2>&1"), "kept /var/lib/gitswarm")
	m.run("test -d /var/lib/gitswarm/volumes")

	m.run("apt-get install -y " + m.upload(built.current, ".deb"))
	must(m.t, lab.Poll(m.t.Context(), time.Minute, "the containers are running again", func() bool { return len(m.containers()) == 3 }))
	m.run("echo 'gitswarm gitswarm/purge-data boolean true' | debconf-set-selections; apt-get purge -y gitswarm")
	if left := m.leftovers(); left != "" {
		m.t.Errorf("left over after a confirmed purge:\n%s", left)
	}
}

const writeLegacyConfig = "mkdir -p /etc/gitswarm && echo 'labels: {disk: from-legacy-file}' >>/etc/gitswarm/gitswarm.yaml"

// checkLegacyConfig checks that writeLegacyConfig has an effect next to the package's daemon.yaml.
func (m *machine) checkLegacyConfig() {
	m.t.Helper()
	expect(m.t, "node labels", m.run("test -f /etc/gitswarm/daemon.yaml && gitswarm node ls -o json"), "from-legacy-file")
}
