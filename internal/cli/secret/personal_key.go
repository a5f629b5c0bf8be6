package secret

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gitswarm/gitswarm/gitsync/sops"
	"github.com/gitswarm/gitswarm/internal/cli"
)

func publicKeyCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "public-key", Short: "Print your personal public key, and create the key if you have none", Args: cobra.NoArgs,
		Long: "Print the public half of your personal age key. A teammate needs it to give you access to encrypted\n" +
			"files. The private key is stored where sops looks for it: in SOPS_AGE_KEY, SOPS_AGE_KEY_FILE, or\n" +
			"sops/age/keys.txt in your configuration directory.",
		Example: "  gitswarm secret public-key",
		RunE: func(*cobra.Command, []string) error {
			keys, err := ensurePersonalKeys(a)
			if err == nil {
				fmt.Fprintln(a.Stdout, keys[0].Recipient())
			}
			return err
		},
	}
}

// defaultKeyFile returns the file in which sops looks for age keys, or "" without a home directory.
func defaultKeyFile() string {
	dir, _ := os.UserConfigDir()
	if runtime.GOOS == "darwin" {
		dir = cmp.Or(os.Getenv("XDG_CONFIG_HOME"), dir)
	}
	if dir == "" {
		return ""
	}
	return filepath.Join(dir, "sops", "age", "keys.txt")
}

// personalKeys returns the user's age keys. It skips other kinds, such as those of plugins.
func personalKeys() (keys []sops.Key, err error) {
	for i, origin := range []string{"SOPS_AGE_KEY", os.Getenv("SOPS_AGE_KEY_FILE"), defaultKeyFile()} {
		var text string
		if i == 0 {
			text = strings.Join(strings.Fields(os.Getenv(origin)), "\n")
		} else if text, err = cli.ReadSmallFile(origin); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		for number, line := range strings.Split(text, "\n") {
			if line = strings.ToUpper(strings.TrimSpace(line)); strings.HasPrefix(line, "AGE-SECRET-KEY-1") {
				key, err := sops.ParseKey(line)
				if err != nil {
					return nil, fmt.Errorf("%s:%d: %w; restore it from your backup", origin, number+1, err)
				}
				keys = append(keys, key)
			}
		}
	}
	return keys, nil
}

// ensurePersonalKeys returns at least one key. It never changes an existing key file.
func ensurePersonalKeys(a *cli.App) ([]sops.Key, error) {
	if keys, err := personalKeys(); err != nil || len(keys) > 0 {
		return keys, err
	}
	name := cmp.Or(os.Getenv("SOPS_AGE_KEY_FILE"), defaultKeyFile())
	key, err := sops.NewKey()
	if err == nil {
		err = writeKey(name, key)
	}
	if err != nil {
		return nil, fmt.Errorf("found no usable age key, and cannot create one: %w; set SOPS_AGE_KEY_FILE to a new file", err)
	}
	fmt.Fprintf(a.Stderr, "created your personal key in %s; back it up, because you need it to edit encrypted files\n", name)
	return []sops.Key{key}, nil
}

func writeKey(name string, key sops.Key) error {
	if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		return err
	}
	file, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(file, "# public key: %s\n%s\n", key.Recipient(), key.Secret())
	if err = errors.Join(err, file.Sync(), file.Close()); err != nil {
		os.Remove(name)
	}
	return err
}
