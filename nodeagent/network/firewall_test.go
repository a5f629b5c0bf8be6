package network

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/nodeagent/network/doctor"
	"github.com/gitswarm/gitswarm/nodeagent/network/namespace"
	"github.com/gitswarm/gitswarm/swarm"
)

// testBus replaces the system bus. An abstract socket belongs to a network namespace, so each
// firewall-cmd reaches the firewalld of its own test, and never the machine's.
const testBus = "unix:abstract=gitswarm-test"

// realFirewall is a firewall program and the commands of its users, for sh(1).
type realFirewall struct {
	name, program string
	start         func(*lab)
	enable        string
	allowNodes    string // opens the cluster's ports
	allowFrom     string // takes a family, a source and a TCP port
	reload        string
	list          string // fails if the program cannot parse the rules
}

func oracleCloud(backend string) realFirewall {
	rules := strings.NewReplacer("BACKEND", backend).Replace(`for ip in ip ip6; do
		icmp=icmp; [ $ip = ip ] || icmp=ipv6-icmp
		${ip}tables-BACKEND-restore <<-END
			*filter
			-A INPUT -m state --state RELATED,ESTABLISHED -j ACCEPT
			-A INPUT -p $icmp -j ACCEPT
			-A INPUT -i lo -j ACCEPT
			-A INPUT -p udp --sport 123 -j ACCEPT
			-A INPUT -p tcp -m state --state NEW -m tcp --dport 22 -j ACCEPT
			-A INPUT -j REJECT
			-A FORWARD -j REJECT
			COMMIT
		END
	done`)
	return realFirewall{
		name: "Oracle Cloud with iptables-" + backend, program: "iptables-" + backend, enable: rules,
		allowNodes: "iptables-" + backend + " -I INPUT -i eth0 -p udp -m multiport --dports 4789,51820,51821 -j ACCEPT",
		allowFrom:  `ip=ip6; [ %s = ipv6 ] || ip=ip; ${ip}tables-` + backend + ` -I INPUT -s %s -p tcp --dport %d -j ACCEPT`,
		reload:     fmt.Sprintf(`for t in iptables-%s ip6tables-%[1]s; do saved=$($t-save | grep -v gitswarm); echo "$saved" | $t-restore; done`, backend),
		list:       fmt.Sprintf("iptables-%s -S; ip6tables-%[1]s -S", backend),
	}
}

var (
	realUfw = realFirewall{
		name: "ufw", program: "ufw", enable: "ufw default deny outgoing; ufw allow out on eth0; ufw --force enable",
		allowNodes: "ufw allow in on eth0 to any port 4789,51820,51821 proto udp",
		allowFrom:  ": %s; ufw allow from %s to any port %d proto tcp", reload: "ufw reload", list: "iptables -S; ip6tables -S",
	}
	realFirewalld = realFirewall{
		name: "firewalld", program: "firewalld", start: (*lab).startFirewalld,
		// The other nodes are in a zone of their own, which their clients' packets then select too.
		allowNodes: `firewall-cmd --permanent --zone=internal --add-source=10.99.0.0/28
			firewall-cmd --permanent --zone=internal --add-port=4789/udp --add-port=51820-51821/udp; firewall-cmd --reload`,
		allowFrom: `firewall-cmd --permanent --add-rich-rule='rule family=%s source address=%s port port=%d protocol=tcp accept'; firewall-cmd --reload`,
		reload:    "firewall-cmd --reload", list: "firewall-cmd --get-active-zones",
	}
)

// administer runs commands on the host, with a ufw configuration of the lab's own.
func (l *lab) administer(script string) string {
	l.t.Helper()
	const private = `mount -t tmpfs tmpfs /run
		netfilter_persistent() { :; }
		if [ -d /usr/share/ufw ]; then
			[ -d "$0" ] || { cp -r /etc/ufw "$0"; cp /usr/share/ufw/ufw.conf /usr/share/ufw/iptables/*.rules "$0"; cp /etc/default/ufw "$0/default"; }
			mount --bind "$0/default" /etc/default/ufw; mount --bind "$0" /etc/ufw
		fi
	`
	script = strings.ReplaceAll(script, "netfilter-persistent", "netfilter_persistent") // it would write the machine's files
	return l.run("host", "unshare", "--mount", "sh", "-ec", private+script, filepath.Join(l.dir, "ufw"))
}

func (l *lab) startFirewalld() {
	config := filepath.Join(l.dir, "firewalld")
	check(l.t, os.Mkdir(config, 0o700))
	check(l.t, os.WriteFile(filepath.Join(config, "firewalld.conf"), []byte("DefaultZone=public\nCleanupModulesOnExit=no\n"), 0o600))
	for _, c := range []struct{ script, ready string }{
		{"exec dbus-daemon --session --address=" + testBus, "grep -q gitswarm-test /proc/thread-self/net/unix"},
		{"mount -t tmpfs tmpfs /run; exec firewalld --nofork --nopid --log-file /run/firewalld.log --system-config " + config, "firewall-cmd --state"},
	} {
		daemon := exec.Command("unshare", "--mount", "sh", "-ec", c.script)
		check(l.t, namespace.Enter(l.path("host"), daemon.Start))
		l.t.Cleanup(func() { _, _ = daemon.Process.Signal(syscall.SIGKILL), daemon.Wait() })
		l.eventually(func() string { return l.run("host", "sh", "-c", c.ready+" >/dev/null 2>&1 || echo not ready") })
	}
}

// install enables a firewall on the host, and lets the Network react as its watcher would.
func (l *lab) install(f realFirewall) {
	l.t.Helper()
	if _, err := exec.LookPath(f.program); err != nil {
		l.t.Skipf("%v; scripts/setup --firewalls installs it", err)
	}
	if f.start != nil {
		f.start(l)
	}
	l.administer(f.enable)
}

func (l *lab) followFirewall() {
	l.t.Helper()
	check(l.t, l.network.followFirewall(l.t.Context()))
}

// firewallFindings returns what is wrong with the host's firewall for a node with the ports.
func (l *lab) firewallFindings(ports ...swarm.Port) []doctor.Finding {
	l.t.Helper()
	all, err := Firewall(l.network.options.HostNetNS, "", 4789, ports...)
	check(l.t, err)
	return slices.DeleteFunc(all, func(f doctor.Finding) bool { return f.OK })
}

// wantOpen and wantClosed judge a port from the outside.
func (l *lab) wantOpen(network, address string) {
	l.t.Helper()
	for range 3 { // once to each replica
		if _, _, err := l.askAtOnce("outside", network, address); err != nil {
			l.t.Fatalf("%s %s is closed: %v", network, address, err)
		}
	}
}

func (l *lab) wantClosed(network, address string) {
	l.t.Helper()
	c, err := l.dialWithin(300*time.Millisecond, "outside", network, address)
	if err == nil {
		defer c.Close()
		_ = c.SetDeadline(time.Now().Add(300 * time.Millisecond))
		_, _ = io.WriteString(c, "who\n")
		if _, err = c.Read(make([]byte, 1)); err == nil || network == "tcp" {
			l.t.Errorf("%s %s is open", network, address)
		}
	}
}

func tcpPort(published uint16) swarm.Port {
	return swarm.Port{Target: 80, Published: published, Protocol: swarm.TCP}
}

// The first of three hosts gets a firewall while it runs. It is the ingress node for the other
// hosts' replicas, and they are for its replica.
func TestHostFirewallDecidesAboutPublishedPorts(t *testing.T) {
	t.Parallel()
	for _, f := range []realFirewall{realUfw, realFirewalld, oracleCloud("nft"), oracleCloud("legacy")} {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			m := newCluster(t, 3)
			m.addIPv6()
			m.openShop(false)
			m.config.Networks[0].IPv6 = dual("fd00:20::/64", "10.20.0.1")
			const restricted, foreign, hostMode, closedHostMode = 8081, 8082, 8083, 8084
			m.config.Services[0].Ports = append(m.config.Services[0].Ports, tcpPort(restricted), tcpPort(foreign))
			m.config.Endpoints[0].Ports = []swarm.Port{tcpPort(hostMode), tcpPort(closedHostMode)}
			m.config.Endpoints[0].Ports[0].Address = hostAt(0)
			m.settle()
			m.serve("outside", 80)
			m.run("host", "sh", "-ec", strictPath)
			m.install(f)
			if all := m.firewallFindings(); !slices.ContainsFunc(all, func(f doctor.Finding) bool { return f.Code == doctor.CodeForwardDropped && !f.Outage }) {
				t.Errorf("before the daemon reacts, got findings %+v", all)
			}
			m.followFirewall()
			m.administer(f.allowNodes)

			for _, p := range append(m.config.Services[0].Ports[:2:2], m.config.Endpoints[0].Ports[0]) {
				for _, s := range m.sides() {
					m.wantClosed(string(p.Protocol), at(s.host(0), fmt.Sprint(p.Published)))
				}
				for outage := true; ; outage = false { // iptables has a command for each family
					all := m.firewallFindings(p)
					if len(all) == 0 && !outage {
						break
					}
					if len(all) != 1 || all[0].Code != doctor.CodePortClosed || all[0].Port != p || all[0].Outage != outage {
						t.Fatalf("for %+v, got findings %+v", p, all)
					}
					m.administer(all[0].Remedy)
				}
			}
			m.administer(fmt.Sprintf(f.allowFrom+"\n"+f.allowFrom+"\n"+f.allowFrom, "ipv4", outsideClient, restricted,
				"ipv6", outsideClient6, restricted, "ipv4", "192.0.2.1", foreign))
			m.administer(f.reload)
			m.followFirewall()
			if all := m.firewallFindings(tcpPort(restricted), tcpPort(foreign)); slices.ContainsFunc(all, func(f doctor.Finding) bool { return f.Outage || f.Port.Published == restricted }) {
				t.Errorf("for ports that some sources may use, got findings %+v", all)
			}
			if found, err := m.network.Check(t.Context()); err != nil || len(found) > 0 {
				t.Errorf("the kernel differs: %s (%v)", strings.Join(found, "\n"), err)
			}

			m.network.Close() // the rest needs no daemon
			for _, s := range m.sides() {
				m.wantOpen("tcp", at(s.host(0), fmt.Sprint(restricted)))
				m.wantClosed("tcp", at(s.host(0), fmt.Sprint(foreign)))
				m.wantClosed("tcp", at(s.host(0), fmt.Sprint(closedHostMode)))
				m.wantLargeDatagram(at(s.host(0), "8080"))
				answerOn(t, m, s)
				if _, _, err := m.ask(client, "tcp", at(s.outside, "80")); err != nil {
					t.Errorf("a container does not reach %s: %v", s.outside, err)
				}
			}
			m.wantOpen("tcp", at(hostAt(0), fmt.Sprint(hostMode)))
			m.open()
			m.wantBuildReaches(outsideClient)

			m.config = Config{}
			m.settle()
			m.openShop(true)
			m.eventually(m.missingHandshake)
			reachEachOther(t, m)
			answerOnEveryNode(t, m)

			if !strings.Contains(m.administer(f.list), "gs+") {
				t.Errorf("%s does not list the exceptions", f.list)
			}
			check(t, m.network.Destroy(t.Context()))
			if left := m.administer(f.list + "; ip link; ip -6 rule"); strings.Contains(left, "gs") || strings.Contains(left, fmt.Sprint(rulePriority)) {
				t.Errorf("after Destroy:\n%s", left)
			}
		})
	}
}

// wantLargeDatagram starts connections with a datagram that arrives in fragments.
func (l *lab) wantLargeDatagram(address string) {
	l.t.Helper()
	answered := 0
	for range 3 {
		c, err := l.dial("outside", "udp", address)
		check(l.t, err)
		_ = c.SetDeadline(time.Now().Add(2 * time.Second))
		_, err = c.Write(make([]byte, 4000))
		check(l.t, err)
		if _, err := c.Read(make([]byte, 256)); err == nil {
			answered++
		}
		c.Close()
	}
	// IPv6 routers do not fragment, so the first datagram only teaches the client the path's MTU.
	if answered < 3 && (answered < 2 || netip.MustParseAddrPort(address).Addr().Is4()) {
		l.t.Errorf("%s answered %d of 3 large datagrams", address, answered)
	}
}

// A datagram of these sizes fits the outside link, but not a container's.
func TestFirstDatagramKeepsItsDontFragmentFlag(t *testing.T) {
	bySockets(t)
	m := newCluster(t, 4)
	m.openShop(false)
	for _, ingress := range []int{0, 3} { // the last has no containers
		wantFirstDatagrams(t, m, ingress)
	}
}

func wantFirstDatagrams(t *testing.T, m *cluster, ingress int) {
	host, f := m.hosts[ingress], oracleCloud("nft")
	send := func(size, discovery int) error {
		c, err := m.dial("outside", "udp", at(hostAt(ingress), "8080"))
		check(t, err)
		defer c.Close()
		raw, err := c.(*net.UDPConn).SyscallConn()
		check(t, err)
		check(t, raw.Control(func(socket uintptr) {
			err = syscall.SetsockoptInt(int(socket), syscall.IPPROTO_IP, syscall.IP_MTU_DISCOVER, discovery)
		}))
		check(t, err)
		_ = c.SetDeadline(time.Now().Add(10 * time.Second))
		_, err = c.Write(make([]byte, size))
		check(t, err)
		_, err = c.Read(make([]byte, 256))
		return err
	}
	for _, gated := range []bool{false, true} {
		if gated {
			host.install(f)
			host.administer(f.allowNodes + "; iptables-nft -I INPUT -p udp --dport 8080 -j ACCEPT")
			host.followFirewall()
		}
		for _, c := range []struct {
			name      string
			discovery int
			want      error
		}{
			{"without DF", unix.IP_PMTUDISC_OMIT, nil}, // this and the next ignore a known path MTU
			{"with DF", unix.IP_PMTUDISC_PROBE, syscall.EMSGSIZE},
			{"fragmented to the path MTU", unix.IP_PMTUDISC_WANT, nil},
		} {
			for _, size := range []int{1450, 1472} {
				for range 3 { // once to each replica
					if err := send(size, c.discovery); !errors.Is(err, c.want) {
						t.Fatalf("host %d, gated %v, %d bytes %s: got error %v, want %v", ingress, gated, size, c.name, err, c.want)
					}
				}
			}
		}
	}
	if found, err := host.network.Check(t.Context()); err != nil || len(found) > 0 {
		t.Errorf("the kernel differs: %s (%v)", strings.Join(found, "\n"), err)
	}
}

func (l *lab) wantBuildReaches(address string) {
	l.t.Helper()
	check(l.t, l.spaces.create("build"))
	defer func() { _ = l.spaces.remove("build") }()
	build, err := l.network.ConnectBuild(l.spaces.path("build"), BuildEgress{Allow: []netip.Prefix{netip.MustParsePrefix(address + "/32")}})
	check(l.t, err)
	defer build.Close()
	check(l.t, namespace.Enter(l.spaces.path("build"), func() error {
		c, err := net.DialTimeout("tcp", at(address, "80"), 10*time.Second)
		if err == nil {
			c.Close()
		}
		return err
	}))
}

// restartAsUpgrade restarts the daemon as if an earlier release had configured the node.
func (l *lab) restartAsUpgrade() {
	l.network.Close()
	check(l.t, os.Remove(filepath.Join(l.network.options.Dir, gateAwareFile)))
	l.open()
	l.set()
	l.followFirewall()
}

func TestUpgradeKeepsPortsAsTheFirewallForwardsThem(t *testing.T) {
	t.Parallel()
	const closedInput = "iptables-nft -P INPUT DROP; iptables-nft -A INPUT -m state --state ESTABLISHED -j ACCEPT; "
	const closedForward = "iptables-nft -P FORWARD DROP; iptables-nft -A FORWARD -m state --state ESTABLISHED -j ACCEPT; "
	for name, c := range map[string]struct {
		rules    string
		open     bool
		bypasses bool
	}{
		"no forward rules":       {closedInput, true, true},
		"Docker":                 {closedInput + closedForward + "iptables-nft -N DOCKER-USER", true, true},
		"forwarded for client":   {closedInput + closedForward + "iptables-nft -A FORWARD -i eth0 -s " + outsideAddress + " -p tcp --dport 80 -j ACCEPT", true, true},
		"forwarded for others":   {closedForward + "iptables-nft -A FORWARD -s 192.0.2.1 -j ACCEPT", false, false},
		"closed":                 {closedInput + closedForward, false, false},
		"allowed, not forwarded": {closedInput + closedForward + "iptables-nft -A INPUT -p tcp --dport 8080 -j ACCEPT", true, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newShop(t)
			l.install(realFirewall{program: "iptables-nft", enable: c.rules})
			l.restartAsUpgrade()
			l.network.Close()
			l.open() // the decision outlives the daemon
			l.config.Services[0].Ports = append(l.config.Services[0].Ports, tcpPort(8081))
			l.set()

			if c.open {
				l.wantOpen("tcp", hostAddress+":8080")
			} else {
				l.wantClosed("tcp", hostAddress+":8080")
			}
			if strings.HasPrefix(c.rules, closedInput) {
				l.wantClosed("tcp", hostAddress+":8081")
			}
			all := l.firewallFindings(tcpPort(8080))
			if slices.ContainsFunc(all, func(f doctor.Finding) bool { return f.Code == doctor.CodePortUnfiltered && !f.Outage }) != c.bypasses {
				t.Errorf("got findings %+v", all)
			}

			l.administer("iptables-nft -I INPUT -p tcp --dport 8080 -j ACCEPT")
			l.followFirewall()
			l.wantOpen("tcp", hostAddress+":8080")
		})
	}
}

func TestPortFromDockerStaysOpenAfterTheMove(t *testing.T) {
	t.Parallel()
	l := newShop(t)
	l.install(realFirewall{program: "iptables-nft", enable: "iptables-nft -P INPUT DROP; iptables-nft -P FORWARD DROP; iptables-nft -N DOCKER-USER"})
	l.followFirewall()
	l.wantClosed("tcp", hostAddress+":8080")
	for _, moving := range []bool{true, false} {
		l.config.Services[0].TakesPorts = moving
		l.set()
		l.wantOpen("tcp", hostAddress+":8080")
	}
}

func TestPublishedPortsPassDockerForwardPolicy(t *testing.T) {
	t.Parallel()
	for _, iptables := range []string{"iptables-nft", "iptables-legacy"} {
		t.Run(iptables, func(t *testing.T) {
			t.Parallel()
			l := newShop(t)
			l.install(realFirewall{program: iptables, enable: iptables + " -P FORWARD DROP; " + iptables + " -N DOCKER-USER"})
			run := func(args string) string { return l.run("host", append([]string{iptables}, strings.Fields(args)...)...) }
			wantRules := func(when string, want int) {
				t.Helper()
				if rules := run("-S FORWARD"); strings.Count(rules, " gs+ ") != want {
					t.Fatalf("%s, want %d rules for gs+:\n%s", when, want, rules)
				}
			}
			for range 2 { // a firewall reload removes the rules
				run("-F FORWARD")
				l.followFirewall()
				run("-A FORWARD -j DOCKER-USER") // the exceptions must move behind it
				l.followFirewall()
				l.followFirewall()
				wantRules("with Docker", 2)
				l.wantOpen("tcp", hostAddress+":8080")
			}

			run("-A DOCKER-USER -i eth0 -s " + outsideAddress + " -j REJECT")
			l.wantClosed("tcp", hostAddress+":8080")
			check(t, l.network.Destroy(t.Context()))
			wantRules("after Destroy", 0)
		})
	}
}
