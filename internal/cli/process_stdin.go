package cli

import (
	"fmt"
	"time"

	"github.com/gitswarm/gitswarm/internal/cli/internal/console"
)

// attachesStdin reports whether the command gets standard input. Without a flag, a pipe or file is not
// read: it may belong to a `while read` loop, or hold the rest of a script. With -T, a terminal is
// read only in an interactive session, because reading it would stop a background job.
func (f *ProcessFlags) attachesStdin(a *App) bool {
	if IsTerminal(a.Stdin) {
		return f.Stdin || IsTerminal(a.Stdout)
	}
	return f.Stdin || f.noTTY && !f.given("interactive")
}

// WarnIfUnread warns about input that the command does not get, unless the user asked for that. Call
// the result after the command, for input that arrives late.
func (f *ProcessFlags) WarnIfUnread(a *App, attached bool) (again func()) {
	settled := attached || f.given("interactive")
	again = func() {
		if !settled && console.HasInput(a.Stdin) {
			settled = true
			fmt.Fprintln(a.Stderr, "warning: standard input is not passed to the command; add -i to pass it, or -i=false to hide this warning")
		}
	}
	again()
	return again
}

// ctrlD signals the end of input to a pseudo-TTY, which cannot be half-closed. It repeats the key,
// because each ends only one read, and a shell loses those typed before it enters raw mode. The
// interval grows so that the keys never fill the buffer of a terminal that nobody reads.
type ctrlD struct{ interval time.Duration }

func (c *ctrlD) Read(p []byte) (int, error) {
	c.interval = max(100*time.Millisecond, c.interval+c.interval/10)
	time.Sleep(c.interval)
	return copy(p, "\x04"), nil
}
