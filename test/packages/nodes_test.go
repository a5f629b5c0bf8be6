//go:build packages

package packages

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// TestUpgradeSwitchesNodesToThePackage upgrades managers of the earlier release, two of which that
// release installed into /usr/local. The first one has no SSH server.
func TestUpgradeSwitchesNodesToThePackage(t *testing.T) {
	first := newMachine(t)
	first.run("apt-get install -y " + first.upload(built.before, ".deb") + " && gitswarm init --autolock --heartbeat 5s && mkdir old && mv *.deb old")
	key, nodes := first.newKey(), []*machine{first, newMachine(t), newMachine(t)}
	for _, m := range nodes[1:] {
		m.run("apt-get install -y --no-install-recommends crun nftables iproute2")
		m.enableSSH("root", key)
		first.trust(m)
		first.run("gitswarm machine add --role manager root@" + m.Address)
		m.run("test -x /usr/local/bin/gitswarm")
	}
	nodes[2].run("cp /usr/local/lib/systemd/system/gitswarm.service /etc/systemd/system && systemctl daemon-reload")
	first.deployHello("hello-switch")
	containers := func() (all []string) {
		for _, m := range nodes {
			all = append(all, m.containers()...)
		}
		return all
	}
	running := containers()

	first.run("apt-get install -y " + first.upload(built.current, ".deb"))
	const upgrade = "gitswarm cluster upgrade --package /root"
	first.run("gitswarm node label " + nodes[2].Name + " gitswarm.ssh=root@" + nodes[1].Address)
	first.expectFailure(upgrade, "upgrade not started", "does not run node")
	first.run("gitswarm node label " + nodes[2].Name + " gitswarm.ssh-")
	expect(t, "dry run", first.run(upgrade+" --check"), nodes[1].Name+" would get")
	nodes[1].run("test ! -e /usr/bin/gitswarm")

	first.runLogged(upgrade)
	first.runLogged(upgrade)
	first.expectFailure("gitswarm cluster upgrade --package old", "cannot downgrade")
	for _, m := range nodes {
		m.expectPackaged()
		m.run("gitswarm status web --wait --timeout 60s") // so it is unlocked
	}
	if now := containers(); len(now) != 3 || !slices.Equal(now, running) {
		t.Errorf("got containers %v, want %v", now, running)
	}
}

func TestUpgradeInstallsRPMButDoesNotDowngrade(t *testing.T) {
	m := newMachine(t)
	m.run("apt-get install -y --no-install-recommends dnf zypper createrepo-c rpm crun nftables iproute2")
	m.run(packRPMs)
	old, now := m.upload(built.before, ".rpm"), m.upload(built.current, ".rpm")
	m.run("rm /usr/bin/apt-get && dnf install -y " + old + " && gitswarm init && tar -xzf " + m.upload(built.current, ".tar.gz"))
	m.expectFailure("bin/gitswarm cluster upgrade --package *.tar.gz", "would shadow")
	expect(t, "upgrade", m.runLogged("bin/gitswarm cluster upgrade --package ."), filepath.Base(now), " gets ")
	m.run("gitswarm cluster upgrade --package . && cmp bin/gitswarm /proc/$(systemctl show -P MainPID gitswarm)/exe")
	m.expectFailure("gitswarm cluster upgrade --package "+old, "is newer than")
}

// TestOnlyManagerWithoutPackageIsUpgradedAndReplaced also reaches a worker through a jump host.
func TestOnlyManagerWithoutPackageIsUpgradedAndReplaced(t *testing.T) {
	old, worker, successor := newMachine(t), newMachine(t), newMachine(t)
	keys := old.newKey() + "\n" + successor.newKey()
	for _, m := range []*machine{old, worker, successor} {
		m.run("apt-get install -y --no-install-recommends crun nftables iproute2")
		m.enableSSH("root", keys)
		old.trust(m)
		successor.trust(m)
	}
	old.run("tar -C /usr/local -xzf " + old.upload(built.before, ".tar.gz") + " && systemctl enable --now gitswarm")
	old.await("test -S /run/gitswarm/gitswarm.sock")
	old.deployHello("hello-unpackaged")
	containers := old.containers()
	old.runLogged("tar -xzf " + old.upload(built.current, ".tar.gz") + " && bin/gitswarm cluster upgrade --package .")
	old.expectSameContainers("after the upgrade", containers)

	old.runLogged("gitswarm cluster set --heartbeat 2s >/dev/null && gitswarm node add root@" + worker.Address)
	worker.run(`test -x /usr/local/bin/gitswarm && test "$(stat -c %G /run/gitswarm/gitswarm.sock)" = gitswarm`)

	deb := successor.upload(built.current, ".deb")
	client := "client/usr/bin/gitswarm-client --host ssh://root@" + old.Address
	successor.run("dpkg-deb -x " + deb + " client && ip route add unreachable " + worker.Address)
	expect(t, "upgrade", successor.runLogged(client+" cluster upgrade --package "+deb), "connecting through")
	successor.run("ip route del unreachable " + worker.Address)
	worker.expectPackaged()
	old.expectPackaged()
	old.expectSameContainers("after the switch to the package", containers)

	replaced := old.runLogged("gitswarm node replace --yes --timeout 2m " + old.Name + " root@" + successor.Address)
	expect(t, "replace", replaced, "loses the logs", "DNS records")
	successor.run("gitswarm restart web --wait --timeout 2m && gitswarm node ps " + worker.Name + " | grep -w healthy")
	old.await("gitswarm status 2>&1 | grep 'was removed'")
	expect(t, "the removed host", successor.runLogged("gitswarm node add root@"+old.Address), "joined as worker")
}

// TestNodesAreRebootedReplacedAndRemoved follows one volume through the life of the nodes that hold it.
func TestNodesAreRebootedReplacedAndRemoved(t *testing.T) {
	a, b, c, d, laptop := newMachine(t), newMachine(t), newMachine(t), newMachine(t), newMachine(t)
	keys := a.newKey() + "\n" + laptop.newKey()
	for _, m := range []*machine{b, c, d} {
		m.run("apt-get install -y sudo && echo 'ana ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/ana")
		m.enableSSH("ana", keys)
		m.run("chsh -s /bin/bash ana && echo 'echo Welcome' >/home/ana/.bashrc")
		laptop.trust(m)
	}
	a.run("apt-get install -y " + a.upload(built.current, ".deb") + " && rm *.deb && gitswarm init --heartbeat 2s")
	repo, url, err := shared.NewRepo("notes")
	must(t, err)
	must(t, repo.Write(map[string]string{"notes/compose.yaml": fmt.Sprintf(`services:
  db: {image: "%s/app:v1", volumes: ["data:/data"]}
  pinned: {image: "%[1]s/app:v1", deploy: {placement: {constraints: [node.labels.disk==ssd]}}}
volumes: {data: {}}
`, shared.Registry)}))
	_, err = repo.Push("notes")
	must(t, err)
	a.run("gitswarm node label " + a.Name + " disk=ssd && gitswarm init --yes --wait --repo " + url)
	a.run("gitswarm exec notes/db -- /app write /data/note precious")
	expectData := func(at *machine) {
		t.Helper()
		expect(t, "the data", at.run("gitswarm exec notes/db -- /app cat /data/note"), "precious")
	}
	a.expectFailure("gitswarm node reboot "+a.Name, "would break the quorum")
	a.expectFailure("gitswarm node rm --yes "+a.Name, "only manager")

	for _, m := range []*machine{b, c} {
		a.runLogged("gitswarm node add --role manager " + m.login())
		m.expectPackaged()
	}
	a.expectFailure("gitswarm node rm --yes "+a.Name, "was not removed", "notes/pinned.1")

	t.Log("the node that runs the command reboots")
	a.runLogged("gitswarm node reboot " + a.Name)
	a.bootAfterShutdown()
	a.await("test ! -e /etc/systemd/system/gitswarm-reboot.service && gitswarm status notes --wait")
	expectData(a)

	t.Log("an interrupted reboot resumes, and the node is paused as before")
	a.run("gitswarm node pause " + b.Name + " && systemd-run --unit interrupted gitswarm node reboot " + b.Name)
	b.awaitShutdown()
	a.run("systemctl stop interrupted")
	a.await("gitswarm node ls | grep -w down")
	a.expectFailure("gitswarm node reboot "+c.Name, "would break the quorum")
	b.bootAfterShutdown()
	expect(t, "resumed reboot", a.runLogged("gitswarm node reboot --timeout 1m "+b.Name), "has rebooted and is paused")
	a.run("gitswarm node activate " + b.Name)

	t.Log("the node that runs the command is replaced")
	a.runLogged("gitswarm node replace --yes --timeout 2m " + a.Name + " " + d.login())
	expect(t, "successor", d.run("gitswarm node inspect "+d.Name), "disk=ssd", "notes/db.1", "notes/pinned.1")
	expectData(d)
	a.await("gitswarm machine show -o json | grep -w removed")

	t.Log("a laptop reboots the manager that it is connected to")
	copyFile(t, filepath.Join(laptop.Disk, "root"), filepath.Join(a.Disk, "usr/bin"), "gitswarm-client")
	d.run("usermod -aG gitswarm ana")
	laptop.run("mv gitswarm-client /usr/local/bin/gitswarm && gitswarm context add prod ssh://ana@" + d.Address + " && gitswarm context use prod")
	rebooted := make(chan error, 1)
	go func() {
		_, err := laptop.tryRun("gitswarm node reboot --timeout 3m " + d.Name)
		rebooted <- err
	}()
	d.bootAfterShutdown()
	must(t, <-rebooted)
	expectData(laptop)

	t.Log("a dead manager is replaced by a new installation with its name and address")
	c.run("echo 'gitswarm gitswarm/purge-data boolean true' | debconf-set-selections; apt-get purge -y gitswarm")
	laptop.await("gitswarm node ls | grep -w down")
	laptop.runLogged("gitswarm node replace --yes --timeout 2m " + c.Name + " ana@" + c.Address)
	c.expectPackaged()

	t.Log("the cluster shrinks to one manager, through the HTTPS API of the one that goes")
	laptop.run("gitswarm node label " + b.Name + " " + c.Name + " disk=ssd")
	laptop.runLogged("gitswarm node rm --yes --timeout 2m " + d.Name)
	laptop.runLogged(b.httpsEnvironment() + " gitswarm node rm --yes --timeout 2m " + b.Name)
	c.run(`test "$(gitswarm node ls | wc -l)" = 2 && gitswarm node label ` + c.Name + " writes=work")
	expectData(c)
}

// httpsEnvironment enables the remote API, and returns the variables that select it.
func (m *machine) httpsEnvironment() string {
	m.t.Helper()
	m.run("gitswarm cluster set --api-listen 0.0.0.0:2380")
	m.await("ss -ltn | grep :2380")
	return strings.TrimSpace(m.run(`echo GITSWARM_HOST=https://` + m.Address + ` GITSWARM_TOKEN=$(gitswarm user add ana --role admin --quiet) ` +
		`GITSWARM_CA_PIN=$(gitswarm cluster inspect -o json | grep -o 'sha256:[0-9a-f]*' | head -1)`))
}

// newKey creates root's SSH key and returns its public half.
func (m *machine) newKey() string {
	m.t.Helper()
	m.run("apt-get install -y --no-install-recommends openssh-client && mkdir -p .ssh && ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519")
	return m.run("cat .ssh/id_ed25519.pub")
}

func (m *machine) trust(server *machine) {
	m.t.Helper()
	m.run("ssh-keyscan -t ed25519 " + server.Address + " >>.ssh/known_hosts")
}

// login returns the arguments with which a host that does not know the machine adds it.
func (m *machine) login() string {
	m.t.Helper()
	return "ana@" + m.Address + " --host-key " + strings.Fields(m.run("ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub"))[1]
}

func (m *machine) runLogged(line string) string {
	m.t.Helper()
	text := m.run(line + " 2>&1")
	m.t.Logf("%s$ %s\n%s", m.Name, line, text)
	return text
}

func (m *machine) await(line string) {
	m.t.Helper()
	must(m.t, lab.Poll(m.t.Context(), 3*time.Minute, line, func() bool {
		_, err := m.tryRun(line)
		return err == nil
	}))
}

// expectPackaged checks that the daemon runs from the package, now and after a reboot.
func (m *machine) expectPackaged() {
	m.t.Helper()
	m.run(`set -ex; test -z "$(dpkg --verify gitswarm 2>&1; find /usr/local -name '*gitswarm*')"
test /proc/$(systemctl show -P MainPID gitswarm)/exe -ef /usr/bin/gitswarm
grep ^ExecStart=/usr/bin/ /etc/systemd/system/multi-user.target.wants/gitswarm.service
test "$(stat -c %G /run/gitswarm/gitswarm.sock)" = gitswarm`)
}

func (m *machine) awaitShutdown() {
	m.t.Helper()
	must(m.t, lab.Poll(m.t.Context(), 3*time.Minute, m.Name+" has shut down", func() bool {
		_, err := os.Stat(filepath.Dir(m.RunDir())) // a command would hang, because the shutdown suspends all processes
		return err != nil
	}))
}

// bootAfterShutdown completes a reboot, which only ends the host's PID namespace.
func (m *machine) bootAfterShutdown() {
	m.t.Helper()
	m.awaitShutdown()
	_ = m.Crash() // its network link may be gone already
	must(m.t, m.Boot())
	m.await("systemctl is-active multi-user.target")
}
