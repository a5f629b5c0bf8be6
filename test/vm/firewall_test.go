//go:build vm

package vm

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// hostFirewall has the commands that a firewall's users type. PEER stands for the other node, and
// CLIENT for the test's own address.
type hostFirewall struct {
	name, enable, reload, disable string
	remedy                        string // opens port 8082
}

var hostFirewalls = []hostFirewall{
	{
		name: "ufw",
		enable: `ufw allow 22,80,443,8081,8083/tcp
ufw allow from PEER to any port 2377,23772 proto tcp
ufw allow from PEER to any port 4789,23770,23771 proto udp
ufw allow from CLIENT to any port 8084 proto tcp
ufw allow from 192.0.2.1 to any port 8085 proto tcp
ufw --force enable`,
		reload: "ufw reload", disable: "ufw disable", remedy: "ufw allow 8082/tcp",
	},
	{
		name: "firewalld",
		enable: `systemctl enable --now firewalld
firewall-cmd --permanent --add-service=http --add-service=https
firewall-cmd --permanent --add-port={8081,8083,2377,23772}/tcp --add-port={4789,23770-23771}/udp
firewall-cmd --permanent --add-rich-rule='rule family=ipv4 source address=CLIENT port port=8084 protocol=tcp accept' \
	--add-rich-rule='rule family=ipv4 source address=192.0.2.1 port port=8085 protocol=tcp accept'
firewall-cmd --reload`,
		reload: "firewall-cmd --reload", disable: "systemctl disable --now firewalld",
		remedy: "firewall-cmd --permanent --zone=public --add-port=8082/tcp && firewall-cmd --reload",
	},
}

// TestHostFirewalls installs gitswarm on machines that have ufw, and then firewalld. Docker is
// off, because its rules would let some of the traffic through.
func TestHostFirewalls(t *testing.T) {
	ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	c := newCluster(ctx, t, "docker.service", "docker.socket", "containerd.service")
	for _, f := range hostFirewalls {
		s := firewallSteps{c, f}
		passed := t.Run(f.name, func(t *testing.T) {
			c.runSteps(ctx, t, []step{
				{"enable", s.enable},
				{"install", s.install},
				{"deploy", s.deploy},
				{"traffic", s.traffic},
				{"reload", s.reload},
				{"reboot", s.reboot},
				{"remedy", s.remedy},
				{"leave", s.leave},
			})
		})
		if !passed {
			return
		}
	}
}

type firewallSteps struct {
	*cluster
	firewall hostFirewall
}

func (s firewallSteps) enable(ctx context.Context) error {
	return s.onBoth(func(m *machine) error {
		peer := map[*machine]*machine{s.n1: s.n2, s.n2: s.n1}[m]
		return m.expect(ctx, "systemctl is-system-running --wait || true\n"+
			strings.NewReplacer("PEER", peer.address, "CLIENT", lab.Outside).Replace(s.firewall.enable))
	})
}

func (s firewallSteps) install(ctx context.Context) error {
	err := s.onBoth(func(m *machine) error {
		if err := s.trustRegistry(ctx, m); err != nil {
			return err
		}
		return m.installDeb(ctx, *newDeb)
	})
	if err != nil {
		return err
	}
	join, err := s.n1.output(ctx, fmt.Sprintf(`gitswarm node ls >&2 || gitswarm init --heartbeat 10s --advertise %s >&2
gitswarm node join-token worker | grep -o 'join --token.*' | head -1`, s.n1.address))
	if err != nil {
		return err
	}
	return s.n2.expect(ctx, "gitswarm "+join)
}

func (s firewallSteps) deploy(ctx context.Context) error {
	_, err := s.push(ctx, "testdata/firewall.yaml", 1)
	return err
}

// request asks a node's port from outside the machines.
func (s firewallSteps) request(ctx context.Context, m *machine, port string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+net.JoinHostPort(m.address, port), nil)
	if err != nil {
		return err
	}
	request.Host = "shop.example.org"
	response, err := (&http.Client{Transport: s.Client().Transport, Timeout: timeout / 60}).Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s returned %s", request.URL, response.Status)
	}
	return nil
}

// traffic waits until the allowed ports work, and then tries the closed ones, which lead to the same
// containers.
func (s firewallSteps) traffic(ctx context.Context) error {
	registry, port, err := net.SplitHostPort(s.Registry)
	if err != nil {
		return err
	}
	err = eventually(ctx, "the allowed ports respond, and containers reach each other and the outside", func() error {
		err := s.onBoth(func(m *machine) error {
			return errors.Join(s.request(ctx, m, "80"), s.request(ctx, m, "8081"), s.request(ctx, m, "8084"))
		})
		if err = errors.Join(err, s.request(ctx, s.n1, "8083")); err != nil {
			return err
		}
		return s.n1.expect(ctx, fmt.Sprintf(`gitswarm exec shop/local -- sh -ec '/bin/busybox nc -w 60 %s %s </dev/null
printf "GET / HTTP/1.0\r\n\r\n" | /bin/busybox nc -w 60 web 80'`, registry, port), "200 OK")
	})
	if err != nil {
		return err
	}
	return s.onBoth(func(m *machine) (failed error) {
		for _, port := range []string{"8082", "8085", "8086"} {
			err := s.Within(func() error {
				conn, err := net.DialTimeout("tcp", net.JoinHostPort(m.address, port), 5*time.Second)
				if err == nil {
					conn.Close()
				}
				return err
			})
			if err == nil {
				failed = errors.Join(failed, fmt.Errorf("port %s of %s is open, although %s closes it", port, m.name, s.firewall.name))
			}
		}
		return failed
	})
}

func (s firewallSteps) reload(ctx context.Context) error {
	if err := s.onBoth(func(m *machine) error { return m.expect(ctx, s.firewall.reload) }); err != nil {
		return err
	}
	return s.traffic(ctx)
}

func (s firewallSteps) reboot(ctx context.Context) error {
	if _, err := s.n2.reboot(ctx); err != nil {
		return err
	}
	return s.traffic(ctx)
}

// remedy runs the command that `gitswarm status` prints for a closed port.
func (s firewallSteps) remedy(ctx context.Context) error {
	err := eventually(ctx, "status reports the closed port, and no restricted one", func() error {
		return s.n1.expect(ctx, `gitswarm status >status || true; cat status; if grep -E 'to 808[1345]/tcp' status; then false; fi`, s.firewall.remedy)
	})
	if err != nil {
		return err
	}
	return s.onBoth(func(m *machine) error {
		if err := m.expect(ctx, s.firewall.remedy); err != nil {
			return err
		}
		return s.request(ctx, m, "8082")
	})
}

// leave checks that the firewall has no trace of gitswarm afterwards, and resets the machines.
func (s firewallSteps) leave(ctx context.Context) error {
	for _, m := range []*machine{s.n2, s.n1} {
		if err := m.expect(ctx, "gitswarm leave --force"); err != nil {
			return err
		}
	}
	return s.onBoth(func(m *machine) error {
		err := eventually(ctx, "the rules are gone", func() error {
			return m.expect(ctx, `{ nft list ruleset; ip link; } >left; if grep -E 'gitswarm|"gs|gsgate' left; then false; fi`)
		})
		if err != nil {
			return err
		}
		return m.expect(ctx, "dpkg --purge gitswarm; rm -rf --one-file-system /var/lib/gitswarm; "+s.firewall.disable)
	})
}
