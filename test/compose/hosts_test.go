package compose

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// sharedDir has the same path on each host, and holds its own copy of the projects.
const sharedDir = "/mnt"

// patience limits every wait. It is reached only if something is broken.
const patience = 3 * time.Minute

// A host runs all projects in one way.
type host struct {
	*lab.Host
	cluster *lab.Cluster
	program string
}

type hosts struct{ docker, up, git host }

// startHosts starts dockerd on one host, and gitswarm on two others.
func startHosts(t *testing.T, l *lab.Lab) hosts {
	t.Setenv("GOGC", "400") // the daemons are short of CPU time, not of memory
	c, err := l.NewCluster(3)
	must(err)
	t.Cleanup(func() { must(c.Close()) })
	pushImages(c, l.Dir)
	serveEmptyDNS(t, c)
	for _, h := range c.Hosts {
		// /etc/resolv.conf may be a link into /run, which is empty on the lab's hosts.
		const prepare = `cd "$1" && mkdir shared && mount -n --bind shared "$2" && echo "nameserver $3" >resolv.conf &&
			{ [ -e /etc/resolv.conf ] || install -D /dev/null "$(readlink -m /etc/resolv.conf)"; } &&
			mount -n --bind resolv.conf /etc/resolv.conf`
		_, err := h.Exec(t.Context(), "sh", "-c", prepare, "sh", h.Dir, sharedDir, lab.Outside)
		must(err)
	}
	all := hosts{host{c.Hosts[0], c, *composeFlag}, host{c.Hosts[1], c, c.Bin}, host{c.Hosts[2], c, c.Bin}}
	all.docker.startEngine(t.Context())
	must(all.up.StartDaemon(t.Context()))
	must(all.git.StartDaemon(t.Context()))
	must(all.git.run("", "", "init", "--advertise", all.git.Address).err())
	return all
}

// serveEmptyDNS runs the hosts' resolver, for which no name exists.
func serveEmptyDNS(t *testing.T, c *lab.Cluster) {
	var conn net.PacketConn
	must(c.Within(func() (err error) {
		conn, err = net.ListenPacket("udp", lab.Outside+":53")
		return err
	}))
	t.Cleanup(func() { conn.Close() })
	go func() {
		for message := make([]byte, 1500); ; {
			n, from, err := conn.ReadFrom(message)
			if err != nil {
				return
			}
			message[2], message[3] = message[2]|0x80, 0x83 // a response with NXDOMAIN (RFC 1035, section 4.1.1)
			conn.WriteTo(message[:n], from)
		}
	}()
}

func (h host) startEngine(ctx context.Context) {
	_, err := h.Spawn("dockerd", nil, "dockerd", "--data-root", filepath.Join(h.Dir, "docker"), "--insecure-registry", h.cluster.Registry,
		"--default-address-pool", "base=172.20.0.0/14,size=24",
		"--cgroup-parent", strings.TrimPrefix(h.GroupsOf(""), "/sys/fs/cgroup")) // which the lab removes
	must(err)
	must(lab.Poll(ctx, patience, "dockerd responds", func() bool { return h.run("", "", "ls").exit == 0 }))
}

// outside returns the path by which the test reaches a path below the host's sharedDir.
func (h host) outside(elements ...string) string {
	return filepath.Join(h.Dir, "shared", filepath.Join(elements...))
}

type result struct {
	args           []string
	stdout, stderr string
	exit           int
}

func (r result) err() error {
	if r.exit == 0 {
		return nil
	}
	return fmt.Errorf("%s exited with code %d\n%s%s", strings.Join(r.args, " "), r.exit, r.stdout, r.stderr)
}

// run runs Docker Compose or gitswarm in a directory below sharedDir.
func (h host) run(dir, stdin string, args ...string) result {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	// /run is the lab host's own, so no command reaches a daemon of the real machine.
	cmd := h.Command(ctx, append([]string{"env", "--ignore-environment", "--chdir", filepath.Join(sharedDir, dir),
		"PATH=" + os.Getenv("PATH"), "HOME=" + h.Dir, "DOCKER_HOST=unix:///run/docker.sock", "DOCKER_BUILDKIT=0", "GOGC=400",
		shellVariable, h.program}, args...)...)
	var stdout, stderr strings.Builder
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(stdin), &stdout, &stderr
	if err := cmd.Run(); err != nil && !errors.As(err, new(*exec.ExitError)) {
		return result{args: args, stderr: err.Error(), exit: -1}
	}
	return result{args, stdout.String(), stderr.String(), cmd.ProcessState.ExitCode()}
}
