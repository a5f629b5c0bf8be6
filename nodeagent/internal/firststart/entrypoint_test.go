package firststart

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// run starts a shell script whose commands must print a line and then wait for their input to end.
func (d *data) run(start *Start, name, script string) {
	d.Helper()
	dir := d.TempDir()
	d.must(os.WriteFile(filepath.Join(dir, "docker-entrypoint.sh"), []byte("echo; read -r _\n"), 0o644))
	d.must(os.WriteFile(filepath.Join(dir, name), []byte(script), 0o644))
	cmd := exec.Command("sh", name)
	cmd.Dir = dir
	input, err := cmd.StdinPipe()
	d.must(err)
	output, err := cmd.StdoutPipe()
	d.must(err)
	d.must(cmd.Start())
	d.Cleanup(func() { _, _ = input.Close(), cmd.Wait() })
	_, err = bufio.NewReader(output).ReadString('\n')
	d.must(err)
	start.pid, start.database = cmd.Process.Pid, true
}

func TestEntrypointIsFoundBehindAWrapper(t *testing.T) {
	for _, c := range []struct {
		name, script string
		wrote        bool
		age          time.Duration
		want         bool
	}{
		{"start.sh", "echo; read -r _", false, 3 * time.Second, true},
		{"backup.sh", "echo; read -r _", false, time.Minute, false},
		{"start.sh", "sh docker-entrypoint.sh; true", true, time.Hour, true},
		{"start.sh", "exec sh docker-entrypoint.sh", true, time.Hour, true},
		{"docker-entrypoint.sh", "exec sh -c 'echo; read -r _'", true, 3 * time.Second, false},
	} {
		d := newData(t)
		start := d.open(Begin, "a", 0, true, false)
		if d.run(start, c.name, c.script); c.wrote {
			d.write()
		}
		if got := start.Initializing(c.age); got != c.want {
			t.Errorf("%+v: initializing is %t", c, got)
		}
	}
}
