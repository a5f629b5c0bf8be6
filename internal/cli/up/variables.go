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
	"strings"

	"github.com/gitswarm/gitswarm/gitsync/sops"
	"github.com/gitswarm/gitswarm/internal/envfile"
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

// readEnvFiles adds the variables of --env-file to the shell's, which override them.
func (p *project) readEnvFiles(names []string) error {
	p.envFiles = map[string]fs.FileInfo{}
	all := map[string]string{}
	for _, name := range names {
		info, err := os.Stat(name)
		if err != nil {
			return fmt.Errorf("--env-file: %w", err)
		}
		outer := maps.Clone(all)
		maps.Copy(outer, p.shell)
		values, err := readEnv(name, outer)
		if values == nil {
			return cmp.Or(err, fmt.Errorf("--env-file: %s is encrypted or is not a file → pass a plaintext file", name))
		}
		p.envFiles[name] = info
		maps.Copy(all, values)
	}
	maps.Copy(all, p.shell)
	p.shell = all
	return nil
}

// maxEnvFile is the size limit of a .env file, in bytes.
const maxEnvFile = 1 << 20

// readEnv parses a file whose values can refer to the variables in outer. It returns nil if there is no
// such file, or if only the cluster can decrypt it.
func readEnv(name string, outer map[string]string) (map[string]string, error) {
	if info, err := os.Stat(name); errors.Is(err, fs.ErrNotExist) || err == nil && !info.Mode().IsRegular() {
		return nil, nil
	}
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	data, err := io.ReadAll(io.LimitReader(file, maxEnvFile+1))
	switch {
	case err != nil || sops.Recognise(data):
		return nil, err
	case len(data) > maxEnvFile:
		return nil, fmt.Errorf("%s is larger than 1 MiB → move large values to secrets", name)
	}
	return envfile.ParseWith(name, data, outer)
}
