//go:build workflows

package e2e

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// web has no shell and no tar. In echo, port 81 is bound to localhost, and port 7 responds after a half-close.
const laptopStack = `services:
  web:
    image: REGISTRY/app:v1
    user: "1000"
    read_only: true
    cap_drop: [ALL]
    volumes: [data:/data]
    deploy: &worker {placement: {constraints: [node.role==worker]}, update_config: {monitor: 0s}}
    x-gitswarm: {http: {host: "*", port: 8080}}
  echo:
    image: REGISTRY/base:v1
    command: [sh, -c, 'mkdir /www; hostname >/www/index.html; httpd -p 127.0.0.1:81 -h /www; exec nc -ll -p 7 -e sh -c "echo; exec sha256sum"']
    init: true
    deploy: *worker
  agent:
    image: REGISTRY/app:v1
    deploy: {mode: global, update_config: {monitor: 0s}}
  tick:
    image: REGISTRY/base:v1
    command: ["true"]
    x-gitswarm: {schedule: "0 3 1 1 *"}
volumes: {data: {}}
`

// sshdScript runs on each node, in its isolated file system. The .bashrc prints, as many do.
const sshdScript = `set -e
install -m 755 "$(dirname "$BIN")/gitswarm-client" /usr/local/bin/gitswarm
useradd -m -p '*' -s /bin/bash ana; useradd -m -p '*' ben; groupadd -f gitswarm; usermod -aG gitswarm ana
echo 'printf welcome' >/home/ana/.bashrc
install -m 644 id.pub /etc/ssh/keys; mkdir -p /run/sshd
printf '%s\n' 'Port 2222' "HostKey $PWD/host" 'AuthorizedKeysFile /etc/ssh/keys' 'StrictModes no' 'PasswordAuthentication no' \
	'KbdInteractiveAuthentication no' >/etc/ssh/sshd_config
if /usr/sbin/sshd -t -o PerSourcePenalties=no; then echo 'PerSourcePenalties no' >>/etc/ssh/sshd_config; fi
`

// A laptop is a host with only the client and ssh, next to a cluster of three managers and a worker.
type laptop struct {
	*cluster
	host *lab.Host
	dir  string
}

func TestWorkflowFromALaptop(t *testing.T) {
	l := newLaptop(t)
	l.addContext()
	for _, step := range []struct {
		name string
		run  func(laptop)
	}{{"streams", laptop.streams}, {"cp", laptop.copyFiles}, {"port-forward", laptop.portForward}, {"stop", laptop.stopAndStart}} {
		t.Run(step.name, func(t *testing.T) { step.run(laptop{&cluster{l.hosts, t}, l.host, l.dir}) })
	}
}

func newLaptop(t *testing.T) laptop {
	onHosts.take(t)
	machines, err := shared.NewCluster(5)
	must(t, err)
	all := machines.Hosts
	l := laptop{&cluster{hosts: &hosts{Cluster: machines}, t: t}, all[4], all[4].Dir}
	machines.Hosts = all[:4]
	t.Cleanup(func() {
		if t.Failed() {
			l.explain()
		}
		machines.Hosts = all
		must(t, l.close())
	})
	must(t, l.host.IsolateFilesystem())
	l.sh(`install "$(dirname "$BIN")/gitswarm-client" /usr/local/bin/gitswarm
		mount -t tmpfs home /root; mkdir /root/.ssh
		for key in id host; do ssh-keygen -q -t ed25519 -N '' -f $key; done
		printf 'Host m1\nHostName %s\nPort 2222\nUser ana\nRequestTTY force\nHost *\nBatchMode yes\n' ` + all[1].Address + ` >/root/.ssh/config`)
	for _, h := range []*lab.Host{all[1], all[3]} {
		must(t, h.IsolateFilesystem())
		_, err := h.Exec(t.Context(), l.script(sshdScript)...)
		must(t, err)
		_, err = h.Spawn("sshd", nil, "/usr/sbin/sshd", "-D", "-e")
		must(t, err)
	}
	must(t, l.startWith(3))
	must(t, l.PushBase(t.Context(), "base:v1"))
	l.on(all[0], 0, "status", "--wait", "--revision", l.push(laptopStack), "--timeout", "3m")
	return l
}

func (l laptop) push(stack string) string {
	must(l.t, l.repo.Write(map[string]string{"shop/compose.yaml": strings.ReplaceAll(stack, "REGISTRY", l.Registry)}))
	commit, err := l.repo.Push("shop")
	must(l.t, err)
	return commit
}

func (l laptop) script(text string) []string {
	return []string{"env", "-i", "-C", l.dir, "HOME=/root", "BIN=" + l.Bin, "PATH=/usr/local/bin:/usr/bin:/usr/sbin", "bash", "--norc", "-ec", text}
}

// sh runs a script on the laptop. It must succeed and print each of the wanted texts.
func (l laptop) sh(script string, want ...string) string {
	l.t.Helper()
	output, err := l.host.Exec(l.t.Context(), l.script(script)...)
	must(l.t, err)
	l.t.Logf("$ %s\n%s", script, output)
	for _, text := range want {
		if !strings.Contains(output, text) {
			l.t.Errorf("the output lacks %q", text)
		}
	}
	return output
}

// background starts a command and returns a function that waits until it has printed a text.
func (l laptop) background(name, command string) (await func(string)) {
	program, err := l.host.Spawn(name, nil, l.script("exec "+command)...)
	must(l.t, err)
	l.t.Cleanup(program.Kill)
	return func(text string) {
		l.t.Helper()
		l.until(name+" prints "+text, func() bool {
			log, _ := os.ReadFile(filepath.Join(l.dir, name+".log"))
			return bytes.Contains(log, []byte(text))
		})
	}
}

func (l laptop) addContext() {
	const add = "gitswarm context add prod "
	worker := l.Hosts[3]
	l.sh("! PATH=/usr/local/bin "+add+"ssh://m1", "install the OpenSSH client")
	l.sh("! "+add+"ssh://m1:2223", "Connection refused")
	l.sh("! "+add+"ssh://m1", "host key is not known", "`ssh m1`")
	l.sh(`echo "* $(cat id.pub)" >~/.ssh/known_hosts; ! `+add+"ssh://m1", "host key has changed")
	l.sh(`echo "* $(cat host.pub)" >~/.ssh/known_hosts; ! `+add+"ssh://m1", "authentication failed")
	l.sh(`echo "IdentityFile $PWD/id" >>~/.ssh/config; ! `+add+"ssh://ben@m1", "usermod -aG gitswarm ben")
	l.sh("! "+add+"ssh://m1/run/none.sock", "systemctl start gitswarm")
	l.sh("! "+add+"ssh://ana@"+worker.Address+":2222", "is a worker")
	_, err := worker.Exec(l.t.Context(), "rm", "-f", "/usr/local/bin/gitswarm", "/usr/bin/gitswarm")
	must(l.t, err)
	l.sh("! "+add+"ssh://ana@"+worker.Address+":2222", "not installed")
	l.sh(add+"ssh://m1; gitswarm context use prod; gitswarm status", "1/1 stacks healthy")
	l.sh("! gitswarm validate", "on Linux")
}

func (l laptop) streams() {
	l.sh(`echo hello | gitswarm exec -i shop/echo -- sh -c 'tr a-z A-Z; exit 7' || echo "code $?"`, "HELLO", "code 7")
	logs := l.background("logs", "gitswarm logs -f shop/echo")
	for _, line := range []string{"first", "second"} {
		l.sh("gitswarm exec shop/echo -- sh -c 'echo " + line + " >/proc/1/fd/1'")
		logs(line)
	}
	l.background("ui", "gitswarm ui --port 8000 --no-browser")("Ctrl-C")
	l.sh(`curl -fsS "$(curl -so /dev/null -w '%{redirect_url}' "$(head -1 ui.log)")v1/stacks/shop"`, `"name":"shop"`)
}

func (l laptop) copyFiles() {
	l.sh(`mkdir -p tree/sub; head -c 30M /dev/urandom >tree/sub/big; echo hi >'tree/ä b'; chown 1000 tree/sub/big
		ln -s / tree/root; ln -s ../../../../../../../../data tree/up
		gitswarm cp -a tree shop/web:/data; gitswarm cp shop/web:data/tree back; diff -r --no-dereference tree back
		gitswarm cp shop/web:/data/tree/sub - | tar tv`, "1000/0")
	l.sh(`tar c id.pub | gitswarm cp - shop/web:/data/tree/up; gitswarm cp shop/web:/data/tree/root/data/id.pub again; cmp id.pub again`)
	l.sh(`gitswarm cp id.pub shop/echo:/key; gitswarm exec shop/echo -- cat /key | cmp id.pub`)
	l.sh(`! gitswarm cp shop/web:/data/tree/root$PWD/id.pub x`, "no such file") // it exists on the node
	l.sh(`! gitswarm cp id.pub shop/web:/data/tree/root$PWD/x`, "no such file")
	l.sh(`! gitswarm cp shop/web:/proc/1/status x`, "cannot be copied")
	l.sh(`! gitswarm cp shop/web:/dev/zero x`, "not a regular file")
	l.sh(`! gitswarm cp tree/sub/big shop/web:/`, "read-only file system")
	l.sh(`! gitswarm cp id.pub shop/echo:/etc/hosts`, "mounted file")
	l.sh(`! gitswarm cp missing shop/web:/data`, "no such file")
	l.sh(`gitswarm events | grep copy-files`, "to=/data by ana", "from=data/tree by ana")
}

func (l laptop) portForward() {
	forward := l.background("forward", "gitswarm port-forward shop/echo 7007:7 8081:81 9")
	forward("forwarding 127.0.0.1:9 ")
	var conns []net.Conn
	must(l.t, l.host.Within(func() error {
		for range 200 {
			conn, err := net.Dial("tcp", "127.0.0.1:7007")
			if err != nil {
				return err
			}
			conns = append(conns, conn)
			conn.SetDeadline(time.Now().Add(3 * time.Minute))
			if _, err := conn.Read(make([]byte, 1)); err != nil { // nc has a backlog of one
				return err
			}
		}
		return nil
	}))
	var group sync.WaitGroup
	for _, conn := range conns {
		group.Go(func() {
			defer conn.Close()
			hash := sha256.New()
			io.CopyN(io.MultiWriter(conn, hash), rand.Reader, 100<<10)
			conn.(*net.TCPConn).CloseWrite()
			if got, err := io.ReadAll(conn); err != nil || string(got) != fmt.Sprintf("%x  -\n", hash.Sum(nil)) {
				l.t.Errorf("after a half-close: %q, %v", got, err)
			}
		})
	}
	group.Wait()
	l.sh("busybox nc 127.0.0.1 9 </dev/null")
	forward("nothing is listening on port 9")

	const get = "busybox wget -qO- http://127.0.0.1:8081"
	before := l.sh(get, "echo")
	l.sh("gitswarm restart shop/echo --wait")
	if l.sh(get, "echo") == before {
		l.t.Error("the old replica still responds")
	}
	leader := l.leader()
	leader.Kill()
	must(l.t, leader.StartDaemon(l.t.Context()))
	l.sh(get, "echo")
	must(l.t, l.settle())
	l.sh("! gitswarm port-forward shop/echo 8081:81", "choose another local port")
	l.sh("gitswarm events | grep port-forward", "port=81 by ana")
}

func (l laptop) stopAndStart() {
	expect := func(want int) {
		l.t.Helper()
		if got := running(l.t, l.Hosts...); len(got) != want {
			l.t.Errorf("containers: %v, want %d", got, want)
		}
	}
	site := "busybox wget -qO- http://" + l.Hosts[1].Address
	l.sh("gitswarm cp id.pub shop/web:/data/kept; gitswarm scale shop/echo=2 --wait")
	l.sh("gitswarm stop shop --wait; gitswarm status; gitswarm status shop; gitswarm status --wait", "by ana", "gitswarm start shop")
	expect(0)
	l.sh("! "+site, "503")
	for _, command := range []string{"restart shop", "scale shop/web=1", "exec shop/echo -- true", "port-forward shop/web 8080"} {
		l.sh("! gitswarm "+command, "shop is stopped")
	}
	l.sh("gitswarm run shop/echo -- echo maintenance", "maintenance")
	commit := l.push(strings.Replace(laptopStack, "app:v1", "app:v2", 1))
	l.sh("gitswarm status --wait --revision "+commit+" || echo code $?; gitswarm status", "code 6", "is deployed when it starts")
	l.sh("gitswarm plan || true", "the stack is stopped")

	l.Hosts[1].Kill() // its sshd keeps running
	for _, h := range l.others(l.Hosts[1]) {
		must(l.t, h.Crash())
	}
	must(l.t, l.settle())
	l.sh("gitswarm status", "gitswarm start shop")
	expect(0)
	l.sh("gitswarm start shop --wait --timeout 3m; gitswarm cp shop/web:/data/kept .; cmp id.pub kept; gitswarm status", "1/1 stacks healthy")
	expect(5) // web and the agents
	l.sh("gitswarm exec shop/echo.2 -- true")
	l.sh(site, "v2")
}
