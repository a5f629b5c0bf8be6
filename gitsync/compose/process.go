package compose

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/gitswarm/gitswarm/gitsync/compose/files"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/internal/util/sandbox"
	"github.com/gitswarm/gitswarm/swarm"
)

// worker owns one child process at a time.
type worker struct {
	limits Limits
	child  *child // nil until it is needed, and after a child that was killed
}

// maxAsks bounds the questions of a child about one project.
const maxAsks = 10_000

// childEnv is the whole environment of a child, so that no variable of this process can reach a
// stack. A child does one thing at a time, and these settings save a tenth of its CPU time.
var childEnv = []string{"GOGC=400", "GOMAXPROCS=1"}

// child is a running process that loads projects.
type child struct {
	cmd    *exec.Cmd
	in     io.WriteCloser
	out    *bufio.Reader
	stderr *tail
	folder string
	waited time.Duration // for the tree, during the last project
}

func start(limits Limits) (*child, error) {
	if len(os.Args) > 1 && os.Args[1] == ChildArgument { // else it would start itself without end
		return nil, errors.New("a compose loader cannot start another loader: the program must call ServeChild first")
	}
	folder, err := os.MkdirTemp(limits.Folder, "gitswarm-compose-")
	if err != nil {
		return nil, fmt.Errorf("create directory for the compose loader: %w", err)
	}
	c := &child{folder: folder, stderr: &tail{}}
	c.cmd = exec.Command(limits.Executable, ChildArgument, folder, strconv.FormatInt(limits.Memory, 10))
	c.cmd.Env = childEnv
	c.cmd.Dir = folder
	c.cmd.Stderr = c.stderr
	c.cmd.WaitDelay = time.Second

	if err := c.run(); err != nil {
		os.RemoveAll(folder)
		return nil, fmt.Errorf("start compose loader %s: %w", limits.Executable, err)
	}
	return c, nil
}

func (c *child) run() (err error) {
	if c.in, err = c.cmd.StdinPipe(); err != nil {
		return err
	}
	out, err := c.cmd.StdoutPipe()
	if err != nil {
		return err
	}
	c.out = bufio.NewReader(out)
	return c.cmd.Start()
}

// end kills the process and waits for it.
func (c *child) end() {
	c.in.Close()
	c.cmd.Process.Kill()
	c.cmd.Wait() // it was killed: its status says nothing
	os.RemoveAll(c.folder)
}

func (w *worker) close() {
	if w.child != nil {
		w.child.end()
		w.child = nil
	}
}

// render has the child load one project. What a new child dies of is a finding:
// another commit mends it. One that has loaded others may have died of them.
func (w *worker) render(ctx context.Context, from *files.Confined, project Project) (rendered, error) {
	if err := ctx.Err(); err != nil {
		return rendered{}, err
	}
	if w.limits.inProcess {
		return renderInProcess(ctx, w.limits.Folder, from, project)
	}
	used := w.child != nil
	if !used {
		var err error
		if w.child, err = start(w.limits); err != nil {
			return rendered{}, err
		}
	}

	submodules := len(from.Submodules)
	var late atomic.Bool
	process := w.child.cmd.Process
	timer := time.AfterFunc(w.limits.Wall, func() {
		late.Store(true)
		process.Kill()
	})
	stop := context.AfterFunc(ctx, func() { process.Kill() })
	result, failed, err := w.child.converse(from, project)
	stop()
	killed := !timer.Stop() || ctx.Err() != nil // perhaps just after its answer
	if err == nil && !killed {
		return result, failed
	}

	ended := w.child
	w.close()
	switch {
	case ctx.Err() != nil:
		return rendered{}, ctx.Err()
	case err == nil:
		return result, failed
	case used && !late.Load(), late.Load() && len(from.Submodules) > submodules: // a fetch may have taken the time
		return w.render(ctx, from, project)
	case late.Load() && ended.waited > w.limits.Wall/2: // no fault of the file, and what was fetched is kept
		return rendered{}, fmt.Errorf("fetching its files took longer than %s; will retry", w.limits.Wall)
	}
	return died(project, w.limits, late.Load(), ended, err)
}

// died says in words for people why a child ended early.
func died(project Project, limits Limits, late bool, c *child, cause error) (rendered, error) {
	said := c.stderr.text()
	text := fmt.Sprintf("the loader failed: %s; please report this file", firstLine(said, cause))
	switch {
	case late:
		text = fmt.Sprintf("takes longer than %s to load; simplify it", limits.Wall)
	case strings.HasPrefix(said, sandbox.CPULimitMessage):
		text = fmt.Sprintf("takes more than %s of CPU time to load; simplify it", maxCPU)
	case strings.Contains(said, "out of memory") || strings.Contains(said, "cannot allocate memory"):
		text = fmt.Sprintf("takes more than %s of memory to load; simplify it", bytesize.Exact(limits.Memory))
	case strings.HasPrefix(said, sandboxFailure):
		return rendered{}, errors.New(strings.TrimSpace(said))
	case errors.Is(cause, errNotText):
		text = errNotText.Error()
	}
	return refusedWhole(project, text), nil
}

// refusedWhole is the result of a project whose problem has no line.
func refusedWhole(project Project, text string) rendered {
	at := place{file: project.Dir}
	if len(project.Files) > 0 {
		at = place{project.Files[0], 1}
	}
	return rendered{Findings: []swarm.Finding{{Class: swarm.Refused, File: at.file, Line: at.line, Text: text}}}
}

func firstLine(said string, cause error) string {
	if line, _, _ := strings.Cut(strings.TrimSpace(said), "\n"); line != "" {
		return line
	}
	return cause.Error()
}

// converse sends a project and answers questions until the result is there.
// Failed is an error of the tree; err one of the child.
func (c *child) converse(from *files.Confined, project Project) (result rendered, failed, err error) {
	c.waited = 0
	if err := writeFrame(c.in, frame{Render: &project}); err != nil {
		return rendered{}, nil, err
	}
	for range maxAsks {
		message, err := readFrame(c.out)
		switch {
		case err != nil:
			return rendered{}, nil, err
		case message.Done != nil:
			for i := range min(len(message.Codes), len(message.Done.Findings)) {
				message.Done.Findings[i].Code = message.Codes[i]
			}
			return *message.Done, nil, nil
		case message.Failed != "":
			return rendered{}, errors.New(message.Failed), nil
		case message.Ask == nil:
			return rendered{}, nil, errors.New("the compose loader sent an empty message")
		}
		asked := time.Now()
		reply := answerFrom(from, *message.Ask)
		c.waited += time.Since(asked)
		if err := writeFrame(c.in, frame{Answer: &reply}); err != nil {
			return rendered{}, nil, err
		}
	}
	return rendered{}, nil, fmt.Errorf("the compose loader requested more than %d files", maxAsks)
}

// answerFrom reads what the child asks for, within bounds of its own.
func answerFrom(from *files.Confined, question ask) (reply answer) {
	var err error
	switch question.What {
	case "read":
		reply.Data, err = from.Read(question.Path, min(max(question.Limit, 0), maxFileBytes))
		reply.Secret = from.Encrypted[question.Path]
	case "list":
		reply.Entries, err = from.List(question.Path)
		reply.Entries = slices.Clone(reply.Entries)
		for i, entry := range reply.Entries { // git keeps names in any encoding, a message does not
			reply.Entries[i].Name = strings.ToValidUTF8(entry.Name, "\ufffd")
			reply.Entries[i].Target = strings.ToValidUTF8(entry.Target, "\ufffd")
		}
		for _, name := range append(mainFiles(), overrideFiles()...) {
			from.Reads[path.Join(question.Path, name)] = true // what is absent now may come
		}
	case "resolve":
		var real string
		real, reply.Folder, err = from.Resolve(question.Path)
		reply.Data = []byte(real)
	case "files":
		reply.Files, reply.Folder, err = from.Files(question.Path, int(min(max(question.Limit, 0), maxRepoFiles)))
	default:
		err = fmt.Errorf("the compose loader requested unknown operation %q", question.What)
	}
	var refused *files.Refusal
	switch {
	case errors.As(err, &refused):
		return answer{Refused: refused.Text, Absent: refused.Absent}
	case err != nil:
		return answer{Failed: err.Error()}
	}
	return reply
}

// tail keeps the first bytes that a process says before it dies.
type tail struct{ buffer bytes.Buffer }

const maxTail = 4 << 10

func (t *tail) Write(p []byte) (int, error) {
	t.buffer.Write(p[:min(len(p), max(0, maxTail-t.buffer.Len()))])
	return len(p), nil
}

func (t *tail) text() string { return t.buffer.String() }
