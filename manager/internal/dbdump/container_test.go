//go:build data

package dbdump_test

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/manager/internal/dbdump"
	"github.com/gitswarm/gitswarm/swarm"
)

// enter prepares the namespaces and runs the entrypoint. Its arguments are the container's
// directory, the directory of the server's programs, the name of the entrypoint, and the command.
const enter = `set -e
mount --make-rprivate /
mount -t proc proc /proc
mount -t tmpfs tmpfs /run
mkdir /run/db /run/programs /run/busybox
[ ! -d /etc/mysql ] || mount -t tmpfs tmpfs /etc/mysql
mount --rbind "$1" /mnt
mount --bind "$2" /run/programs
mount -t tmpfs tmpfs /dev/shm
entrypoint=/run/$3/scripts/server/entrypoint.sh
install -D "testdata/$3-entrypoint.sh" "$entrypoint"
busybox --install -s /run/busybox
ip link set lo up
shift 3
echo ready
exec "$entrypoint" "$@" >>/mnt/log 2>&1`

// A container runs a server as process 1 of its own PID, IPC, mount and network namespaces. It shares
// the machine's files, except for /run and /mnt.
type container struct {
	t *testing.T
	server
	password string
	dir      string // mounted at /mnt
	process  *exec.Cmd
}

// newContainer starts the server on an empty volume. It does not wait for the server.
func newContainer(t *testing.T, s server, password string) *container {
	t.Helper()
	privileges.Require(t, privileges.Containers)
	c := &container{t: t, server: s, password: password, dir: t.TempDir()}
	must(t, os.Chmod(c.dir, 0o755))
	must(t, os.Mkdir(filepath.Join(c.dir, "data"), 0o755))
	must(t, os.WriteFile(filepath.Join(c.dir, "password"), []byte(password+"\n"), 0o644))
	must(t, os.WriteFile(filepath.Join(c.dir, "key"), []byte("replicasetkey"), 0o600))
	must(t, os.WriteFile(filepath.Join(c.dir, "redis.conf"), fmt.Appendf(nil, "port 6400\nrequirepass %q", password), 0o644))
	c.start()
	t.Cleanup(func() {
		_ = c.process.Process.Kill() // ends the whole PID namespace
		_ = c.process.Wait()
		if log, _ := os.ReadFile(filepath.Join(c.dir, "log")); t.Failed() {
			t.Logf("end of the server's log:\n%s", log[max(0, len(log)-600):])
		}
	})
	return c
}

// installed returns a directory that scripts/databases creates.
func (c *container) installed(name string) string {
	cache, err := os.UserCacheDir()
	must(c.t, err)
	dir := filepath.Join(cache, "gitswarm-databases", name)
	if _, err := os.Stat(dir); err != nil {
		c.t.Fatalf("%v; run scripts/databases", err)
	}
	return dir
}

func (c *container) environment() []string {
	path := "/run/programs/bin"
	if c.programs == "mongodb" {
		path += ":" + c.installed("mongosh/node_modules/.bin")
	}
	debianPostgres, _ := filepath.Glob("/usr/lib/postgresql/*/bin")
	path = strings.Join(append(append([]string{path}, debianPostgres...), os.Getenv("PATH"), "/usr/sbin"), ":")
	return append([]string{"PATH=" + path, "HOME=/run/db", "LANG=C.UTF-8", "INIT=" + c.init, "PASSWORD=" + c.password}, c.env...)
}

func (c *container) args() []string {
	args := make([]string, len(c.command))
	for i, arg := range c.command {
		args[i] = strings.ReplaceAll(arg, "{password}", c.password)
	}
	return args
}

func (c *container) start() {
	c.t.Helper()
	programs := c.dir // Debian's are already in PATH
	if c.programs != "" {
		programs = c.installed(c.programs)
	}
	c.process = exec.Command("sh", append([]string{"-c", enter, "enter", c.dir, programs, cmp.Or(c.entrypoint, "docker")}, c.args()...)...)
	c.process.Env, c.process.Stderr = c.environment(), os.Stderr
	c.process.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWPID | syscall.CLONE_NEWNET | syscall.CLONE_NEWIPC}
	stdout, err := c.process.StdoutPipe()
	must(c.t, err)
	must(c.t, c.process.Start())
	_, err = bufio.NewReader(stdout).ReadString('\n')
	must(c.t, err)
}

func (c *container) restart() {
	c.t.Helper()
	must(c.t, c.process.Process.Signal(syscall.SIGTERM))
	must(c.t, c.process.Wait())
	c.start()
}

// exec runs a command in the container, and returns its output.
func (c *container) exec(input []byte, args ...string) ([]byte, error) {
	var output bytes.Buffer
	err := c.run(c.t.Context(), swarm.ExecRequest{Args: args}, bytes.NewReader(input), &output)
	return output.Bytes(), err
}

// run is a dbdump.Runner. Like the dispatcher's, its error has the exit code and the command's standard error.
func (c *container) run(ctx context.Context, request swarm.ExecRequest, input io.Reader, output io.Writer) error {
	enter := []string{"--target", strconv.Itoa(c.process.Process.Pid), "--mount", "--pid", "--net", "--"}
	cmd := exec.CommandContext(ctx, "nsenter", append(enter, request.Args...)...)
	cmd.Env = append(c.environment(), dbdump.Env(c.kind, swarm.TaskSpec{Command: c.args()})...)
	if c.alpine {
		cmd.Env[0] = strings.Replace(cmd.Env[0], "=", "=/run/busybox:", 1)
	}
	var stderr bytes.Buffer
	cmd.Stdin, cmd.Stdout, cmd.Stderr = input, output, &stderr
	err := cmd.Run()
	if exit, exited := errors.AsType[*exec.ExitError](err); exited {
		return commandError{exit, stderr.String()}
	}
	return err
}

type commandError struct {
	*exec.ExitError
	stderr string
}

func (e commandError) Error() string { return e.ExitError.Error() + ": " + e.stderr }

// client sends statements to the server's own client and returns the output.
func (c *container) client(statements string) string {
	c.t.Helper()
	output, err := c.exec([]byte(statements), "sh", "-ec", c.server.client)
	if err != nil {
		c.t.Fatalf("%v\n%s", err, output)
	}
	return string(output)
}

func (c *container) policy(query string) swarm.BackupPolicy {
	return dbdump.Resolve(swarm.BackupPolicy{Type: c.kind, Verify: swarm.DrillPolicy{Query: query}})
}

func (c *container) dump() ([]byte, error) { return c.exec(nil, c.policy("").Command...) }

func (c *container) restore(dump []byte) error {
	_, err := c.exec(dump, c.policy("").Restore...)
	return err
}

func (c *container) query(query string) (string, error) {
	output, err := c.exec(nil, c.policy(query).Verify.Command...)
	return strings.TrimSpace(string(output)), err
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
