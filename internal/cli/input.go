package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/textfile"
)

// maxCredentialFileSize is the size limit, in bytes, for files read by ReadSmallFile.
const maxCredentialFileSize = 256 << 10

// ReadSmallFile returns the decoded text of a credential or similar small file. It returns "" if
// name is empty.
func ReadSmallFile(name string) (string, error) {
	if name == "" {
		return "", nil
	}
	file, err := os.Open(name)
	if err != nil {
		return "", fmt.Errorf("read credential: %w", err)
	}
	defer file.Close()
	data, err := readAtMost(file, maxCredentialFileSize) // a pipe, such as /dev/stdin, has no size to check first
	if err != nil {
		return "", fmt.Errorf("read credential %s: %w", name, err)
	}
	text, err := textfile.Decode(data)
	if err != nil {
		return "", fmt.Errorf("read credential %s: %w", name, err)
	}
	return string(text), nil
}

// maxSecretInput is the most that is read from standard input, in bytes. It is slightly above the
// cluster's size limit for a config. Input just over that limit therefore reaches the cluster,
// whose error states the actual size.
const maxSecretInput = 1100 << 10

// ReadSecret reads standard input verbatim. On a terminal it prompts for one line, without echo.
func ReadSecret(a *App, name string) ([]byte, error) {
	if input, ok := a.Stdin.(*os.File); ok && IsTerminal(input) {
		return a.PromptHidden(input, "value for "+name)
	}
	content, err := a.readInput(func() ([]byte, error) { return readAtMost(a.Stdin, maxSecretInput) })
	if err != nil {
		return nil, fmt.Errorf("read %s from standard input: %w", name, err)
	}
	return content, nil
}

// ReadFile returns the exact bytes of a file of at most limit bytes, or of standard input if name is "-".
func (a *App) ReadFile(name string, limit int) ([]byte, error) {
	from := a.Stdin
	if name != "-" {
		file, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		defer file.Close()
		from = file
	} else if IsTerminal(from) {
		return nil, errors.New("standard input is a terminal; pipe the file in, or name it")
	}
	data, err := a.readInput(func() ([]byte, error) { return readAtMost(from, limit) })
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", Pick(name == "-", "standard input", name), err)
	}
	return data, nil
}

// PromptHidden prompts for one line on a terminal, without echo.
func (a *App) PromptHidden(terminal *os.File, prompt string) ([]byte, error) {
	fd := int(terminal.Fd())
	state, err := term.GetState(fd)
	if err != nil {
		return nil, fmt.Errorf("read terminal settings: %w", err)
	}
	fmt.Fprint(a.Stderr, prompt, ": ")
	line, err := a.readInput(func() ([]byte, error) { return term.ReadPassword(fd) })
	_ = term.Restore(fd, state) // an interrupted ReadPassword leaves echo off
	fmt.Fprintln(a.Stderr)
	return line, err
}

// readInput waits for a read from standard input, or for Ctrl-C. The CLI handles SIGINT, so the
// signal ends neither the process nor the read. An interrupted read continues until the process
// exits.
func (a *App) readInput(read func() ([]byte, error)) ([]byte, error) {
	var data []byte
	done := make(chan error, 1)
	go func() {
		var err error
		data, err = read()
		done <- err
	}()
	select {
	case err := <-done:
		return data, err
	case <-a.Interrupt:
		a.interrupted = true
		return nil, context.Canceled
	}
}

// InputInterrupted reports whether Ctrl-C ended a prompt or another read from standard input.
func (a *App) InputInterrupted() bool { return a.interrupted }

// ReadLine reads a single value, such as a URL or a client secret, from standard input. It
// accepts the encodings that editors and PowerShell write, and trims surrounding white space.
func ReadLine(a *App, name string) (string, error) {
	data, err := ReadSecret(a, name)
	if err != nil {
		return "", err
	}
	if data, err = textfile.Decode(data); err != nil {
		return "", fmt.Errorf("read %s from standard input: %w", name, err)
	}
	switch line := strings.TrimSpace(string(data)); {
	case line == "":
		return "", fmt.Errorf("read %s: standard input is empty; pipe the value in, or redirect a file with <", name)
	case strings.ContainsAny(line, "\r\n"):
		return "", fmt.Errorf("read %s: standard input has more than one line; pass the value alone", name)
	default:
		return line, nil
	}
}

// Interactive reports whether the user can be prompted, that is, whether stdin and stderr are
// terminals.
func (a *App) Interactive() bool { return IsTerminal(a.Stdin) && IsTerminal(a.Stderr) }

// Confirm prompts with a yes/no question and reports whether the reply is "y" or "yes". EOF and
// Ctrl-C count as no.
func (a *App) Confirm(question string) bool {
	fmt.Fprint(a.Stderr, question, " [y/N] ")
	line, err := a.readInput(func() ([]byte, error) { return bufio.NewReader(a.Stdin).ReadBytes('\n') })
	if err != nil {
		fmt.Fprintln(a.Stderr)
	}
	answer := strings.ToLower(strings.TrimSpace(string(line)))
	return answer == "y" || answer == "yes"
}

// readAtMost reads all of r and returns an error if it exceeds limit bytes.
func readAtMost(r io.Reader, limit int) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, int64(limit)+1))
	if err == nil && len(data) > limit {
		return nil, fmt.Errorf("input is larger than %d KiB", limit>>10)
	}
	return data, err
}
