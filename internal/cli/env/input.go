package env

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/util/envfile"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/textfile"
)

// checkStack keeps a value out of the request's URL if the stack was left out.
func checkStack(name string) error {
	if name == "" || strings.ContainsAny(name, "=/") {
		return errors.New("the first argument must be a stack, as in `gitswarm var set shop NAME=VALUE`")
	}
	return nil
}

// ReadFile parses a .env file, or standard input if name is "-".
func ReadFile(a *cli.App, name string) (map[string]string, error) {
	data, err := readInput(a, name)
	if err != nil {
		return nil, fmt.Errorf("read variables: %w", err)
	}
	if name == "-" {
		name = "standard input"
	}
	values, err := envfile.Parse(name, data)
	if err == nil && len(values) == 0 { // the command that feeds a pipe may have failed
		return nil, fmt.Errorf("%s has no NAME=VALUE lines", name)
	}
	return values, err
}

func readInput(a *cli.App, name string) ([]byte, error) {
	if name == "-" {
		if cli.IsTerminal(a.Stdin) {
			return nil, errors.New("standard input is a terminal; pipe the file in, or name it")
		}
		return cli.ReadSecret(a, "the file")
	}
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(io.LimitReader(file, envfile.MaxBytes+1))
}

// readAssignments parses NAME=VALUE arguments. One NAME alone takes its value from standard input.
func readAssignments(a *cli.App, args []string) (map[string]string, error) {
	values, fromInput := map[string]string{}, []string{}
	for _, arg := range args {
		if !utf8.ValidString(arg) { // JSON would replace the invalid bytes
			return nil, errors.New("an argument is not valid UTF-8; store binary data with `gitswarm secret set`")
		}
		name, value, assigned := strings.Cut(arg, "=")
		if values[name] = value; !assigned {
			fromInput = append(fromInput, name)
		}
	}
	if len(fromInput) > 1 {
		return nil, errors.New("only one value can come from standard input; write the others as NAME=VALUE")
	}
	for _, name := range fromInput {
		data, err := cli.ReadSecret(a, name)
		if err != nil {
			return nil, err
		}
		if data, err = textfile.Decode(data); err != nil {
			return nil, fmt.Errorf("read %s from standard input: %w", name, err)
		}
		if values[name] = strings.TrimSuffix(strings.TrimSuffix(string(data), "\n"), "\r"); values[name] == "" {
			return nil, fmt.Errorf("read %s: standard input is empty; to set an empty value, use %[1]s=", name)
		}
	}
	return values, nil
}
