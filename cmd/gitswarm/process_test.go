package main

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/cli"
)

// process returns a command that runs the CLI in its own process, against the daemon at host.
func process(t *testing.T, host string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), "gitswarm", args...) // TestMain puts it on the PATH
	cmd.Env = append(os.Environ(), "GITSWARM_HOST="+host, "XDG_CONFIG_HOME="+t.TempDir(), "NO_COLOR=", "TERM=xterm")
	return cmd
}

// runProcess runs cmd and returns its exit code and standard error.
func runProcess(cmd *exec.Cmd) (int, string) {
	var stderr strings.Builder
	cmd.Stderr = &stderr
	_ = cmd.Run() // the exit code is -1 if it did not start
	return cmd.ProcessState.ExitCode(), stderr.String()
}

const noDaemon = "unix:///dev/null"

func TestUnknownSubcommandIsAnError(t *testing.T) {
	lines := []string{"bogus", "completion bogus", "help bogus", "help volume bogus"}
	for _, command := range rootCommand(&cli.App{Stdout: io.Discard, Stderr: io.Discard}).Commands() {
		if !command.Runnable() {
			lines = append(lines, command.Name()+" bogus")
		}
	}
	for _, line := range lines {
		var stdout strings.Builder
		cmd := process(t, noDaemon, strings.Fields(line)...)
		cmd.Stdout = &stdout
		if code, stderr := runProcess(cmd); code != 1 || stdout.Len() > 0 || !strings.Contains(stderr, `unknown command "bogus"`) {
			t.Errorf("gitswarm %s: exit code %d, stdout %.30q, stderr %.60q", line, code, stdout.String(), stderr)
		}
	}
	for _, line := range []string{"", "volume", "volume --help", "volume --host x", "help", "help volume ls", "help logs shop"} {
		if code, stderr := runProcess(process(t, noDaemon, strings.Fields(line)...)); code != 0 {
			t.Errorf("gitswarm %s: exit code %d, stderr %q; want help", line, code, stderr)
		}
	}
}

func TestFailedWriteToStdoutIsAnError(t *testing.T) {
	full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	must(t, err)
	defer full.Close()
	for _, line := range []string{"context ls", "context ls -o json"} {
		cmd := process(t, noDaemon, strings.Fields(line)...)
		cmd.Stdout = full
		if code, stderr := runProcess(cmd); code != 1 || strings.Count(stderr, "no space left") != 1 {
			t.Errorf("gitswarm %s: exit code %d, stderr %q", line, code, stderr)
		}
	}
}

func TestRedirectedStderrHasNoColors(t *testing.T) {
	cmd := process(t, noDaemon, "status")
	_, cmd.Stdout = pty(t)
	if _, stderr := runProcess(cmd); !strings.HasPrefix(stderr, "gitswarm: ") {
		t.Errorf("stderr = %q", stderr)
	}
}

func TestCtrlCEndsAPrompt(t *testing.T) {
	for _, line := range []string{"secret set x", "unlock", "registry login example.org -u ana"} {
		t.Run(line, func(t *testing.T) {
			keyboard, terminal := pty(t)
			echoes := func() bool {
				state, err := unix.IoctlGetTermios(int(terminal.Fd()), unix.TCGETS)
				must(t, err)
				return state.Lflag&unix.ECHO != 0
			}
			cmd := process(t, noDaemon, strings.Fields(line)...)
			cmd.Stdin, cmd.Stdout, cmd.Stderr = terminal, terminal, terminal
			cmd.SysProcAttr = &unix.SysProcAttr{Setsid: true, Setctty: true}
			must(t, cmd.Start())
			defer time.AfterFunc(2*time.Minute, func() { _ = cmd.Process.Kill() }).Stop()

			_, err := bufio.NewReader(keyboard).ReadString(':')
			must(t, err)
			for deadline := time.Now().Add(time.Minute); echoes() && time.Now().Before(deadline); {
				time.Sleep(5 * time.Millisecond)
			}
			_, err = keyboard.WriteString("\x03")
			must(t, err)
			if err := cmd.Wait(); cmd.ProcessState.ExitCode() != 130 || !echoes() {
				t.Errorf("got %v and echo = %t, want exit code 130 and echo restored", err, echoes())
			}
		})
	}
}

func TestBackupKeepsLinksAndSpecialFiles(t *testing.T) {
	w, _ := liveWorld(t)
	defer w.serve(t)()
	dir := t.TempDir()
	file, link, pipe := filepath.Join(dir, "file"), filepath.Join(dir, "link"), filepath.Join(dir, "pipe")
	must(t, os.WriteFile(file, nil, 0o600))
	must(t, os.Symlink("file", link))
	must(t, unix.Mkfifo(pipe, 0o600))

	for name, want := range map[string]int{link: 0, pipe: 1} {
		cmd := process(t, w.host, "backup", name)
		cmd.Stdin = strings.NewReader(strings.Repeat("k", 32))
		code, stderr := runProcess(cmd)
		info, err := os.Lstat(name)
		must(t, err)
		if code != want || info.Mode().IsRegular() {
			t.Errorf("backup to a %s: exit code %d, stderr %q, mode %s", info.Name(), code, stderr, info.Mode())
		}
	}
	if info, err := os.Stat(file); err != nil || info.Size() == 0 {
		t.Errorf("the link's target holds no backup (error: %v)", err)
	}
}

func TestYAMLDocumentsAreSeparated(t *testing.T) {
	var out strings.Builder
	a := &cli.App{Stdout: &out}
	for range 2 { // as with --wait, which prints the response and then the outcome
		must(t, a.Encode(map[string]string{"text": "ok"}, "yaml"))
	}
	if want := "text: ok\n---\ntext: ok\n"; out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}

func TestMissingArgumentShowsUsage(t *testing.T) {
	const want = "(usage: gitswarm source sync SOURCE)"
	if code, stderr := runProcess(process(t, noDaemon, "source", "sync")); code != 1 || !strings.Contains(stderr, want) {
		t.Errorf("exit code %d, stderr %q; want 1 and %q", code, stderr, want)
	}
}
