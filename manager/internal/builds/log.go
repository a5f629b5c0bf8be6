package builds

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/gitswarm/gitswarm/internal/buildproto"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	maxLog       = 1 << 20 // bytes; when a log exceeds it, its older half is dropped
	maxLine      = 500     // bytes of a step or an error in a record
	maxRunning   = 100     // steps that are tracked at a time
	omittedLines = "(earlier output was omitted)\n"
)

// A buildLog holds the end of an attempt's output. Slow readers never block the build.
type buildLog struct {
	mu      sync.Mutex
	text    []byte
	dropped int           // bytes before text
	changed chan struct{} // nil once the log is closed
	running []buildproto.Step
}

func newLog() *buildLog { return &buildLog{changed: make(chan struct{})} }

func (l *buildLog) write(text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.text = append(l.text, text...); len(l.text) > maxLog {
		cut := len(l.text) - maxLog/2
		cut += bytes.IndexByte(l.text[cut:], '\n') + 1
		l.text, l.dropped = slices.Clone(l.text[cut:]), l.dropped+cut
	}
	close(l.changed)
	l.changed = make(chan struct{})
}

func (l *buildLog) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	close(l.changed)
	l.changed = nil
}

// read returns the text from an offset on, the next offset, and a channel that signals more text.
func (l *buildLog) read(offset int) (text []byte, next int, changed <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if offset < l.dropped {
		text, offset = []byte(omittedLines), l.dropped
	}
	return append(text, l.text[offset-l.dropped:]...), l.dropped + len(l.text), l.changed
}

func (l *buildLog) step(step buildproto.Step) {
	step.Name = oneLine(step.Name)
	l.mu.Lock()
	announced := slices.ContainsFunc(l.running, func(s buildproto.Step) bool { return s.ID == step.ID })
	l.running = slices.DeleteFunc(l.running, func(s buildproto.Step) bool { return s.ID == step.ID })
	if step.State == buildproto.Running && len(l.running) < maxRunning {
		l.running = append(l.running, step)
	}
	l.mu.Unlock()
	if !announced {
		l.write(fmt.Sprintf("#%d %s\n", step.ID, step.Name))
	}
	if step.State != buildproto.Running {
		l.write(fmt.Sprintf("#%d %s %s\n", step.ID, strings.ToUpper(string(step.State)), step.Duration.Round(time.Millisecond)))
	}
}

func (l *buildLog) output(log buildproto.Log) {
	var text strings.Builder
	for line := range strings.Lines(log.Text) {
		fmt.Fprintf(&text, "#%d %s", log.Step, line)
	}
	l.write(text.String())
}

// currentStep returns the running step that started last.
func (l *buildLog) currentStep() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.running) == 0 {
		return ""
	}
	return l.running[len(l.running)-1].Name
}

func (l *buildLog) copyTo(ctx context.Context, w io.Writer, follow bool) error {
	for offset := 0; ; {
		text, next, changed := l.read(offset)
		if _, err := w.Write(text); err != nil || !follow || changed == nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
			offset = next
		}
	}
}

// WriteLog writes the output of a build's latest attempt. With follow, it continues until the build
// has ended.
func (c *Controller) WriteLog(ctx context.Context, id string, follow bool, w io.Writer) error {
	ctx, stop := c.Store.WhileLeader(ctx)
	defer stop()
	changes := c.Store.Subscribe()
	defer changes.Close()
	var shown swarm.Digest
	for {
		_, changed := changes.Take()
		if live, found := c.logs.Load(id); found {
			if err := live.(*buildLog).copyTo(ctx, w, follow); err != nil || !follow {
				return err
			}
			build, _ := c.Store.View().Build(id)
			shown = build.Log
			continue
		}
		build, found := c.Store.View().Build(id)
		if !found || build.State.Ended() || !follow {
			if build.Log == "" || build.Log == shown {
				return nil
			}
			text, err := c.Blobs.Get(ctx, build.Log)
			if err == nil {
				_, err = w.Write(text)
			}
			return err
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-changed:
		}
	}
}

// oneLine makes text from a build safe to store in a record and to show on a terminal.
func oneLine(text string) string {
	if len(text) > maxLine {
		text = text[:maxLine] + "…"
	}
	return strings.Join(strings.FieldsFunc(strings.ToValidUTF8(text, ""), func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }), " ")
}
