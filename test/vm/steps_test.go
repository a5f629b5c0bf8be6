//go:build vm

package vm

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// boot checks that the machines have the expected system configuration, and enables their firewall
// with only SSH, the other node and the published ports allowed.
func (c *cluster) boot(ctx context.Context) error {
	return c.onBoth(func(m *machine) error {
		return m.expect(ctx, fmt.Sprintf(`systemctl is-system-running --wait || true
systemctl --quiet is-active docker apparmor systemd-udevd
ufw allow 22,8081,8082/tcp; ufw allow from %s; ufw allow from %s; ufw --force enable
cat /etc/os-release; stat -f -c %%T /sys/fs/cgroup; iptables -S FORWARD`, c.n1.address, c.n2.address),
			"trixie", "cgroup2fs", "-P FORWARD DROP")
	})
}

func (c *cluster) trustRegistry(ctx context.Context, m *machine) error {
	var certificate []byte
	err := c.Within(func() error {
		conn, err := tls.Dial("tcp", c.Registry, &tls.Config{InsecureSkipVerify: true}) // to fetch its self-signed certificate
		if err != nil {
			return err
		}
		certificate = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: conn.ConnectionState().PeerCertificates[0].Raw})
		return conn.Close()
	})
	if err != nil {
		return err
	}
	return m.expect(ctx, fmt.Sprintf("echo '%s' >/etc/ssl/certs/lab.pem", certificate))
}

func (c *cluster) install(ctx context.Context) error {
	return c.onBoth(func(m *machine) error {
		runtime := map[*machine]string{c.n1: "crun", c.n2: "runc"}[m]
		err := errors.Join(c.trustRegistry(ctx, m),
			m.expect(ctx, fmt.Sprintf("mkdir -p /etc/gitswarm; echo 'runtime: %s' >/etc/gitswarm/gitswarm.yaml", runtime)))
		if err != nil || m == c.n2 { // which gets gitswarm over SSH
			return err
		}
		return m.installDeb(ctx, *beforeDeb)
	})
}

// add adds n2 over SSH with the earlier release, under the name that the command has in every release.
func (c *cluster) add(ctx context.Context) error {
	if err := c.n1.upload(ctx, filepath.Join(c.n2.dir, "key"), ".ssh/id_ed25519"); err != nil {
		return err
	}
	err := c.n1.expect(ctx, fmt.Sprintf(`gitswarm node ls || gitswarm init --heartbeat 10s --advertise %s
ssh-keyscan -T 300 -t ed25519 %s >.ssh/known_hosts
gitswarm machine add root@%[2]s`, c.n1.address, c.n2.address))
	if err != nil {
		return err
	}
	return eventually(ctx, "both nodes are ready", func() error {
		return c.n1.expect(ctx, `test "$(gitswarm node ls | grep -cw ready)" = 2; gitswarm node label n2 second=yes`)
	})
}

func (c *cluster) deploy(ctx context.Context) error { return c.release(ctx, 1) }

// keepsContainers fails if a container was restarted or replaced while action ran.
func (c *cluster) keepsContainers(ctx context.Context, action func() error) error {
	// The oldest process of each container, with its start time.
	const list = `for procs in /sys/fs/cgroup/gitswarm/*/*/cgroup.procs; do
	for pid in $(cat $procs); do cut -d' ' -f22,1 /proc/$pid/stat 2>/dev/null || true; done | sort -nk2 -k1 | head -1
done`
	before := make(map[*machine]string)
	for _, m := range []*machine{c.n1, c.n2} {
		var err error
		if before[m], err = m.output(ctx, list); err != nil || before[m] == "" {
			return errors.Join(fmt.Errorf("found no containers on %s", m.name), err)
		}
	}
	if err := action(); err != nil {
		return err
	}
	if err := c.awaitHealthy(ctx); err != nil {
		return err
	}
	return c.onBoth(func(m *machine) error {
		now, err := m.output(ctx, list)
		if err == nil && now != before[m] {
			err = fmt.Errorf("the containers of %s changed from\n%s\nto\n%s", m.name, before[m], now)
		}
		return err
	})
}

func (c *cluster) awaitHealthy(ctx context.Context) error {
	return eventually(ctx, "the stack is healthy", func() error {
		return c.n1.expect(ctx, "gitswarm status shop --wait --timeout 2m")
	})
}

// upgrade follows the steps in docs/guides/nodes.md. Releases up to 0.3.0 have no --package, so n1 gets
// the new client first.
func (c *cluster) upgrade(ctx context.Context) error {
	return c.keepsContainers(ctx, func() error {
		if err := c.n1.upload(ctx, *newDeb, "dist/gitswarm_new_amd64.deb"); err != nil {
			return err
		}
		const prepare = `apt-get install -y ./dist/gitswarm_*_amd64.deb
test -e backup.key || openssl rand -base64 32 > backup.key
gitswarm cluster backup upgrade-$(date +%s).gsb --key-file backup.key`
		if err := c.n1.expect(ctx, prepare); err != nil {
			return err
		}
		// Under emulation, hashing the binaries can exceed the old daemon's timeout. A repeated upgrade resumes.
		err := eventually(ctx, "the upgrade succeeds", func() error {
			err := c.n1.expect(ctx, "gitswarm cluster upgrade --package dist")
			if err != nil {
				fmt.Fprintln(os.Stderr, "retrying:", err)
			}
			return err
		})
		if err != nil {
			return err
		}
		return c.onBoth(func(m *machine) error { return m.expect(ctx, runsPackage) })
	})
}

// runsPackage fails unless the daemon runs the installed package, and nothing shadows that.
const runsPackage = `test /usr/bin/gitswarm -ef /proc/$(systemctl show -P MainPID gitswarm)/exe
test -z "$(find /usr/local -name '*gitswarm*')"
test "$(stat -c %G /run/gitswarm/gitswarm.sock)" = gitswarm`

// remove removes n2, which is refused until n1 may run its services. The database must keep its rows.
func (c *cluster) remove(ctx context.Context) error {
	const psql = "gitswarm exec shop/db -- env PGPASSWORD=secret psql -h 127.0.0.1 -U postgres -Atq -c "
	err := eventually(ctx, "PostgreSQL accepts connections", func() error {
		return c.n1.expect(ctx, psql+`"create table if not exists kept as select 'precious'"`)
	})
	if err != nil {
		return err
	}
	err = c.n1.expect(ctx, `gitswarm node rm --yes n2 2>&1 || true
gitswarm node label n1 second=yes
gitswarm node rm --yes n2
test "$(gitswarm node ls | grep -cw n2)" = 0`, "n2 was not removed", "removed n2 from the cluster")
	if err != nil {
		return err
	}
	return eventually(ctx, "the database runs on n1, and n2 knows of its removal", func() error {
		return errors.Join(c.n1.expect(ctx, psql+"'table kept'", "precious"), c.n2.expect(ctx, "gitswarm machine show -o json", `"removed"`))
	})
}

// addAgain adds n2 with this release, which installs the package without having its file.
func (c *cluster) addAgain(ctx context.Context) error {
	if err := c.n2.expect(ctx, "gitswarm leave; dpkg --purge gitswarm"); err != nil {
		return err
	}
	if err := c.n1.expect(ctx, "rm -rf dist; gitswarm node add root@"+c.n2.address, "n2 joined as worker"); err != nil {
		return err
	}
	return c.n2.expect(ctx, runsPackage)
}

func (c *cluster) restartDaemon(ctx context.Context) error {
	return c.keepsContainers(ctx, func() error {
		return c.onBoth(func(m *machine) error { return m.expect(ctx, "systemctl restart gitswarm") })
	})
}

// apparmor replaces the containers and checks that the new ones are confined. Health checks, exec
// and signals must still work. It tests both crun and runc, with and without no-new-privileges.
func (c *cluster) apparmor(ctx context.Context) error {
	if err := c.release(ctx, 2); err != nil {
		return err
	}
	const script = `gitswarm exec shop/%s -- sh -ec '
echo "first: $(grep -c gitswarm-default /proc/1/attr/current), exec: $(grep -c gitswarm-default /proc/self/attr/current)"
cat /proc/1/attr/current
kill -0 1
sleep 100000 & kill $!; wait $! || echo "killed: $?"'`
	var errs []error
	for _, service := range []string{"web1", "web2", "back"} {
		errs = append(errs, c.n1.expect(ctx, fmt.Sprintf(script, service), "first: 1, exec: 1", "killed: 143"))
	}
	return errors.Join(append(errs,
		c.n1.expect(ctx, "gitswarm exec shop/back -- cat /proc/1/attr/current", "gitswarm-default (enforce)"),
		c.onBoth(func(m *machine) error {
			return m.expect(ctx, `if dmesg | grep 'apparmor="DENIED".*gitswarm-default'; then false; fi`)
		}))...)
}

// oomKill triggers the OOM killer for a process in a running container, under cgroup v2.
func (c *cluster) oomKill(ctx context.Context) error {
	if err := c.n1.expect(ctx, "gitswarm exec shop/deaf -- tail /dev/zero || echo exit $?", "exit 137"); err != nil {
		return err
	}
	return eventually(ctx, "the kill is reported", func() error {
		return c.n1.expect(ctx, "gitswarm ps shop; gitswarm events shop", "out of memory: 1 process killed", "ran out of memory")
	})
}

// doctor checks that `gitswarm doctor` reports that ufw blocks HTTP and HTTPS. Once the suggested
// fix is applied, the firewall warning must disappear. Warnings do not change the exit code.
func (c *cluster) doctor(ctx context.Context) error {
	advice := []string{"ufw allow 80/tcp", "ufw allow 443/tcp"}
	return c.onBoth(func(m *machine) error {
		if err := m.expect(ctx, "gitswarm doctor", advice...); err != nil {
			return err
		}
		return m.expect(ctx, strings.Join(advice, "; ")+"; gitswarm doctor", "no other program's rules drop")
	})
}

// traffic requests each published port through both nodes. It also connects to a service on the
// other node by name, over kernel WireGuard.
func (c *cluster) traffic(ctx context.Context) error {
	client := &http.Client{Transport: c.Client().Transport, Timeout: timeout / 60}
	return eventually(ctx, "every path works", func() error {
		for _, m := range []*machine{c.n1, c.n2} {
			for _, port := range []string{"8081", "8082"} {
				if _, err := lab.Get(ctx, client, "http://"+net.JoinHostPort(m.address, port)); err != nil {
					return err
				}
			}
		}
		return c.n1.expect(ctx, `test -d /sys/module/wireguard
gitswarm exec shop/web1 -- sh -c 'printf "GET / HTTP/1.0\r\n\r\n" | /bin/busybox nc -w 60 web2 80'`, "200 OK")
	})
}

// reboot restarts the manager with `systemctl reboot`.
func (c *cluster) reboot(ctx context.Context) error {
	tasks, err := c.n1.output(ctx, "gitswarm exec shop/back -- rm -f /log/stops; gitswarm ps --node n1 | grep -w healthy | cut -d' ' -f1")
	if err != nil {
		return err
	}
	shutdown, err := c.n1.reboot(ctx)
	if err != nil {
		return err
	}
	if waiting := regexp.MustCompile(`Waiting for process.*`).Find(shutdown); waiting != nil {
		return fmt.Errorf("the shutdown hung: %s", waiting)
	}
	if err := errors.Join(c.awaitHealthy(ctx), c.traffic(ctx)); err != nil {
		return err
	}
	// The same tasks run again: no restart policy was involved.
	return eventually(ctx, "the tasks run again", func() error {
		return c.n1.expect(ctx, "gitswarm exec shop/back -- cat /log/stops; gitswarm exec shop/front -- true; gitswarm ps | grep -w healthy",
			append(strings.Fields(tasks), "front\nback\n")...)
	})
}

// powerCut kills the worker while PostgreSQL commits rows there. Every row that the client
// saw committed must exist afterwards.
func (c *cluster) powerCut(ctx context.Context) error {
	const (
		psql    = "psql -h 127.0.0.1 -U postgres -Atq -v ON_ERROR_STOP=1"
		inDB    = "gitswarm exec shop/db -- env PGPASSWORD=secret "
		minRows = 200
	)
	err := eventually(ctx, "PostgreSQL accepts connections", func() error {
		return c.n1.expect(ctx, inDB+psql+" -c 'drop table if exists rows; create table rows (n int primary key)'")
	})
	if err == nil {
		err = c.n2.expect(ctx, "sync") // the image's initdb does not fsync
	}
	if err != nil {
		return err
	}

	writing, stop := context.WithCancel(ctx)
	defer stop()
	rows, stdout := io.Pipe()
	go func() {
		stdout.CloseWithError(c.n1.stream(writing,
			inDB+`sh -c "seq 10000000 | sed 's/.*/insert into rows values (&) returning n;/' | `+psql+`"`, nil, stdout))
	}()
	acknowledged := 0
	lines := bufio.NewScanner(rows)
	for lines.Scan() {
		if n, _ := strconv.Atoi(lines.Text()); n == acknowledged+1 {
			if acknowledged = n; n == minRows {
				c.n2.cutPower()
				stop()
			}
		}
	}
	if acknowledged < minRows {
		return errors.Join(fmt.Errorf("the client stopped after %d rows", acknowledged), lines.Err())
	}

	if err := c.n2.powerOn(ctx); err != nil {
		return err
	}
	var count string
	err = eventually(ctx, "PostgreSQL has recovered", func() (err error) {
		count, err = c.n1.output(ctx, fmt.Sprintf("%s%s -c 'select count(*) from rows where n <= %d'", inDB, psql, acknowledged))
		return err
	})
	if err == nil && count != strconv.Itoa(acknowledged) {
		err = fmt.Errorf("%s of %d acknowledged rows exist", count, acknowledged)
	}
	if err != nil {
		return err
	}
	return errors.Join(c.awaitHealthy(ctx), c.traffic(ctx))
}
