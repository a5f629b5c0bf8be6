//go:build packages

package packages

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// TestRPMInstallUpgradeAndRemove tests the rpm with dnf. The host runs Debian, because no RPM
// distribution can be installed in the test environment, so the dependencies are repackaged under
// their Fedora and RHEL names.
func TestRPMInstallUpgradeAndRemove(t *testing.T) {
	m := newMachine(t)
	m.run("apt-get install -y --no-install-recommends dnf zypper createrepo-c rpm crun nftables iproute2")
	m.run(packRPMs)
	old, now := m.upload(built.before, ".rpm"), m.upload(built.current, ".rpm")
	expect(t, "install with openSUSE package names", m.run("zypper --non-interactive install --dry-run --allow-unsigned-rpm "+now),
		"crun e2fsprogs gitswarm iproute2 nftables")

	expect(t, "install with Fedora package names", m.run("dnf install -y "+old), "Complete!")
	m.run("rpm -q gitswarm crun nftables iproute")
	expect(t, "service state", m.run("systemctl is-enabled gitswarm; systemctl is-active gitswarm"), "enabled", "\nactive")
	m.deployHello("hello-rpm")

	m.run(writeLegacyConfig)
	containers, daemon := m.containers(), m.run("systemctl show -P MainPID gitswarm")
	expect(t, "package upgrade", m.run("dnf install -y "+now), "Upgraded:", "gitswarm cluster upgrade")
	if now := m.run("systemctl show -P MainPID gitswarm"); now != daemon {
		t.Errorf("the package restarted the daemon: PID changed from %s to %s", daemon, now)
	}
	m.run("gitswarm cluster upgrade")
	m.expectSameContainers("after gitswarm cluster upgrade", containers)
	m.checkLegacyConfig()
	m.checkSocketGroup()

	// dnf also removes unused dependencies, and must remove gitswarm before them.
	expect(t, "package removal", m.run("dnf remove -y gitswarm; ! command -v crun"), "Complete!", "/var/lib/gitswarm")
	if left := m.containers(); len(left) > 0 {
		t.Errorf("containers still running after removal: %v", left)
	}
	m.run("grep -q from-legacy-file /etc/gitswarm/gitswarm.yaml.rpmsave")
	m.run("dnf install -y " + now)
	must(t, lab.Poll(t.Context(), time.Minute, "the containers are running again", func() bool { return len(m.containers()) == 3 }))
}

// packRPMs repackages Debian's binaries into two RPM repositories, one with Fedora's package names
// and one with openSUSE's.
const packRPMs = `set -e
pack() { # REPOSITORY PACKAGE FILE
	cat >/tmp/spec <<-END
	%global debug_package %{nil}
	%global __os_install_post %{nil}
	AutoReqProv: no
	Name: $2
	Version: 1
	Release: 1
	Summary: $3
	License: none
	%description
	%install
	install -D $3 %{buildroot}$3
	%files
	$3
	END
	rpmbuild --quiet -bb --define "_rpmdir /srv/$1" /tmp/spec
}
for repository in fedora suse; do
	pack $repository crun /usr/bin/crun
	pack $repository e2fsprogs /usr/sbin/mkfs.ext4
	pack $repository nftables /usr/sbin/nft
	pack $repository ca-certificates /usr/sbin/update-ca-certificates
done
pack fedora iproute /usr/bin/ip
pack suse iproute2 /usr/bin/ip
dpkg --purge --force-depends crun nftables iproute2
createrepo_c --quiet /srv/fedora
createrepo_c --quiet /srv/suse
mkdir -p /etc/yum.repos.d
printf '[fedora]\nname=fedora\nbaseurl=file:///srv/fedora\ngpgcheck=0\n' >/etc/yum.repos.d/fedora.repo
zypper --non-interactive addrepo --no-gpgcheck file:///srv/suse suse
`
