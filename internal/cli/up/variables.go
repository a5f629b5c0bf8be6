package up

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/user"
	"strconv"
	"strings"

	"github.com/gitswarm/gitswarm/gitsync/sops"
	"github.com/gitswarm/gitswarm/internal/util/envfile"
)

// shellVariables returns the environment, with what sudo has changed or removed set back for the user
// who ran it.
func shellVariables() map[string]string {
	shell := map[string]string{}
	for _, entry := range os.Environ() {
		name, value, _ := strings.Cut(entry, "=")
		shell[name] = value
	}
	if cwd, err := realPath("."); err == nil { // like the project's paths, it has no symlinks
		shell["PWD"] = cwd
	}
	if name := os.Getenv("SUDO_USER"); name != "" {
		shell["USER"], shell["LOGNAME"] = name, name
		if caller, err := user.Lookup(name); err == nil {
			shell["HOME"] = caller.HomeDir
		}
	}
	return shell
}

// readEnvFiles adds the variables of --env-file, or else of COMPOSE_ENV_FILES, to the shell's, which
// override them.
func (p *project) readEnvFiles(flags projectFlags) error {
	names, origin := flags.envFiles, "--env-file"
	if len(names) == 0 {
		origin = "COMPOSE_ENV_FILES"
		names = strings.FieldsFunc(p.shell[origin], func(r rune) bool { return r == ',' })
	}
	disabled, err := strconv.ParseBool(cmp.Or(p.shell["COMPOSE_DISABLE_ENV_FILE"], "false"))
	if err != nil {
		return errors.New("COMPOSE_DISABLE_ENV_FILE is not a boolean → set it to true or false")
	}
	p.envFiles, p.skipDotEnv = map[string]fs.FileInfo{}, disabled || len(names) > 0
	all := map[string]string{}
	for _, name := range names {
		data, err := p.readNamedEnv(name, flags.piped)
		if err != nil {
			return fmt.Errorf("%s: %w", origin, err)
		}
		if sops.Recognise(data) {
			return fmt.Errorf("%s: %s is encrypted → pass a plaintext file", origin, name)
		}
		values, err := parseEnv(name, data, p.shell, all)
		if err != nil {
			return err
		}
		maps.Copy(all, values)
	}
	maps.Copy(all, p.shell)
	p.shell = all
	return nil
}

// readNamedEnv reads a file of --env-file. What a pipe yields is kept in piped, for later snapshots.
func (p *project) readNamedEnv(name string, piped map[string][]byte) ([]byte, error) {
	if data, ok := piped[name]; ok {
		return data, nil
	}
	info, err := os.Stat(name)
	if err != nil {
		return nil, err
	}
	data, err := readBounded(name)
	if info.Mode().IsRegular() {
		p.envFiles[name] = info
	} else if err == nil {
		piped[name] = data
	}
	return data, err
}

// maxEnvFile is the size limit of a .env file, in bytes.
const maxEnvFile = 1 << 20

// readEnv parses a file whose values can refer to the variables in outer. It returns nil if there is no
// such file, or if only the cluster can decrypt it.
func readEnv(name string, outer map[string]string) (map[string]string, error) {
	if info, err := os.Stat(name); errors.Is(err, fs.ErrNotExist) || err == nil && !info.Mode().IsRegular() {
		return nil, nil
	}
	data, err := readBounded(name)
	if err != nil || sops.Recognise(data) {
		return nil, err
	}
	return parseEnv(name, data, outer, nil)
}

// readBounded reads enough of a file for parseEnv to tell whether it is too large.
func readBounded(name string) ([]byte, error) {
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(io.LimitReader(file, maxEnvFile+1))
}

func parseEnv(name string, data []byte, outer, earlier map[string]string) (map[string]string, error) {
	if len(data) > maxEnvFile {
		return nil, fmt.Errorf("%s is larger than 1 MiB → move large values to secrets", name)
	}
	return envfile.ParseWith(name, data, outer, earlier)
}
