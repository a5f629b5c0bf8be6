package secret

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/gitsync/sops"
	"github.com/gitswarm/gitswarm/internal/cli"
)

// creationRule returns what the nearest .sops.yaml prescribes for a file, and the path of that
// .sops.yaml. The search ends at the root of the repository.
func creationRule(file string) (opts sops.Options, config string, err error) {
	if file, err = filepath.Abs(file); err != nil {
		return opts, "", err
	}
	for dir := filepath.Dir(file); ; dir = filepath.Dir(dir) {
		config = filepath.Join(dir, ".sops.yaml")
		text, err := cli.ReadSmallFile(config)
		if err == nil {
			relative, _ := filepath.Rel(dir, file) // dir is an ancestor
			if opts, err = matchRule(text, filepath.ToSlash(relative)); err != nil {
				err = fmt.Errorf("%s: %w", config, err)
			}
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return opts, config, err
		}
		if _, err := os.Stat(filepath.Join(dir, ".git")); err == nil || dir == filepath.Dir(dir) {
			return opts, "", nil
		}
	}
}

// matchRule returns the first creation rule that matches a path.
func matchRule(text, path string) (sops.Options, error) {
	opts := sops.Options{Settings: map[string]string{}}
	var config struct {
		Rules []map[string]any `yaml:"creation_rules"`
	}
	if err := yaml.Unmarshal([]byte(text), &config); err != nil {
		return opts, err
	}
	for i, rule := range config.Rules {
		pattern, _ := rule["path_regex"].(string)
		matches, err := regexp.MatchString(pattern, path)
		if matches {
			err = readRule(rule, &opts)
		}
		if err != nil {
			return opts, fmt.Errorf("creation rule %d: %w", i+1, err)
		}
		if matches {
			break
		}
	}
	return opts, nil
}

// readRule rejects what it cannot apply, so that no recipient is left out silently.
func readRule(rule map[string]any, opts *sops.Options) error {
	for _, key := range slices.Sorted(maps.Keys(rule)) {
		items, isList := rule[key].([]any)
		if !isList {
			items = []any{rule[key]}
		}
		switch {
		case key == "path_regex" || len(items) == 0 || rule[key] == nil || rule[key] == "":
		case key == "age":
			for _, item := range items {
				opts.Recipients = append(opts.Recipients, strings.Fields(strings.ReplaceAll(fmt.Sprint(item), ",", " "))...)
			}
		case key == "key_groups" && len(items) == 1:
			group, _ := items[0].(map[string]any)
			if err := readRule(group, opts); err != nil {
				return err
			}
		case slices.Contains([]string{"encrypted_regex", "unencrypted_regex", "encrypted_suffix", "unencrypted_suffix", "mac_only_encrypted"}, key):
			opts.Settings[key] = fmt.Sprint(rule[key])
		default:
			return fmt.Errorf("%s is not supported, only one group of age keys; create this file with sops", key)
		}
	}
	return nil
}
