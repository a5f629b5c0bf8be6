//go:build packages

package packages

import (
	"path/filepath"
	"strings"
	"testing"
)

// TestUpServesExampleAndDownLeavesNothing runs on its own with `make test-packages RUN=TestUp BEFORE=HEAD`.
func TestUpServesExampleAndDownLeavesNothing(t *testing.T) {
	m := newMachine(t)
	m.run("apt-get install -y " + m.upload(built.current, ".deb"))
	must(t, shared.CopyShop(t.Context(), filepath.Join(m.Disk, "root", "shop")))
	m.run("echo DB_PASSWORD=not-in-git >shop/.env")
	const state = `ip -br link; nft list tables; grep gitswarm /proc/mounts; readlink /proc/[0-9]*/exe | grep -E 'gitswarm|postgres|python'`
	request := func(line string) string {
		return m.run(`bash -c 'exec 3<>/dev/tcp/127.0.0.1/8080; printf "` + line + ` HTTP/1.0\r\n\r\n" >&3; cat <&3'`)
	}
	before := m.run(state)
	down := func(flags string) {
		t.Log(m.run("cd shop && gitswarm down " + flags))
		if after := m.run(state); after != before {
			t.Errorf("after down:\n%s\nbefore up:\n%s", after, before)
		}
	}

	output := m.run("cd shop && gitswarm up")
	t.Log(output)
	expect(t, "up", output, "http://127.0.0.1:8080", "gitswarm init --repo .")
	expect(t, "an order", request("POST /tea"), "Ordered")
	down("")

	output += m.run("systemctl stop gitswarm && cd shop && gitswarm up && systemctl is-active gitswarm")
	expect(t, "the orders after down and up", request("GET /"), "Orders: tea")
	down("--volumes")
	if left := m.run("find /var/lib/gitswarm/volumes -type f"); left != "" {
		t.Errorf("down --volumes left:\n%s", left)
	}
	if strings.Contains(output+m.run("journalctl -u gitswarm"), "not-in-git") {
		t.Error("the password from .env was printed or logged")
	}
}

func TestUpAndDoctorNameWhatTheHostLacks(t *testing.T) {
	m := newMachine(t)
	m.run("apt-get install -y " + m.upload(built.current, ".deb"))
	m.writeReadmeExample()
	for _, tt := range []struct{ setup, cause string }{
		{"echo 'listen: a:b:c' >/etc/gitswarm/daemon.yaml", "a:b:c"},
		{"echo 'runtime: /bin/false' >/etc/gitswarm/daemon.yaml", "/bin/false does not work"},
		{"mount -t tmpfs -o noexec tmpfs /mnt && echo 'data_dir: /mnt/data' >/etc/gitswarm/daemon.yaml", "noexec"},
		{"rm /etc/gitswarm/daemon.yaml /dev/loop[0-9]*", "loop devices are not available"},
		{"rm /dev/loop-control", "modprobe loop"},
	} {
		m.run("systemctl stop gitswarm && " + tt.setup)
		expect(t, "doctor", m.run("gitswarm doctor || true"), tt.cause)
		m.expectFailure("cd hello && timeout 100 gitswarm up || test $? = 124", tt.cause) // a timeout does not count
	}
}
