package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"reflect"
	"strings"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/textfile"
)

// fileConfig is the daemon's configuration file. What it leaves out has the
// flag's default.
type fileConfig struct {
	DataDir        string       `yaml:"data_dir"`
	RunDir         string       `yaml:"run_dir"`
	Containerd     string       `yaml:"containerd"`
	Runtime        string       `yaml:"runtime"`
	RegistryConfig string       `yaml:"registry_config"`
	SecretCommand  string       `yaml:"secret_command"`
	ACMEDNS        string       `yaml:"acme_dns"`
	VIPCommand     string       `yaml:"floating_ip_command"`
	VIPInterface   string       `yaml:"floating_ip_interface"`
	AddressPool    []string     `yaml:"address_pool"`
	LogLevel       string       `yaml:"log_level"`
	Listen         string       `yaml:"listen"`
	Advertise      string       `yaml:"advertise"`
	DataPath       string       `yaml:"data_path"`
	APIListen      string       `yaml:"api_listen"`
	LoginProxies   []string     `yaml:"login_proxies"`
	LoginHeader    string       `yaml:"login_header"`
	MetricsListen  string       `yaml:"metrics_listen"`
	HTTPListen     string       `yaml:"http_listen"`
	HTTPSListen    string       `yaml:"https_listen"`
	Balancing      string       `yaml:"service_balancing"`
	Allow          []allowEntry `yaml:"allow"`

	Labels    map[string]string `yaml:"labels"`    // of the machine: engine.labels
	Resources map[string]string `yaml:"resources"` // gpu: 2, or the pieces' names: gpu: GPU-1,GPU-2

	unread int             // line of a second YAML document, or 0
	empty  map[string]bool // keys that are set to "", as opposed to absent or null
}

// allowEntry lets a stack do what policy refuses.
type allowEntry struct {
	Stack   string `yaml:"stack"`
	Service string `yaml:"service"` // all of the stack's unless set
	Rule    string `yaml:"rule"`
	Value   string `yaml:"value"` // any unless set
}

const maxConfigBytes = 1 << 20

// legacyConfigFile is the former name of cli.DefaultConfigFile.
const legacyConfigFile = "/etc/gitswarm/gitswarm.yaml"

// configFiles returns the files that --config selects, in ascending precedence. Either standard name
// selects both, because a unit or a provisioning script may know only the former one.
func configFiles(name string) []string {
	other, standard := map[string]string{cli.DefaultConfigFile: legacyConfigFile, legacyConfigFile: cli.DefaultConfigFile}[name]
	if _, err := os.Stat(other); !standard || errors.Is(err, fs.ErrNotExist) {
		return []string{name}
	}
	if _, err := os.Stat(name); errors.Is(err, fs.ErrNotExist) {
		return []string{other}
	}
	return []string{legacyConfigFile, cli.DefaultConfigFile}
}

// mergeConfigs reads configuration files, and takes each key from the last one that sets it. It
// returns a warning for each setting that has no effect.
func mergeConfigs(names []string, required bool) (merged fileConfig, warnings []string, err error) {
	merged.empty = map[string]bool{}
	setIn := map[string]string{}
	for _, name := range names {
		file, err := readConfig(name, required)
		if err != nil {
			return merged, nil, err
		}
		if file.unread > 0 {
			warnings = append(warnings, fmt.Sprintf("ignoring second yaml document in %s, line %d; remove the --- to merge it into the first", name, file.unread))
		}
		for field, value := range reflect.ValueOf(file).Fields() {
			key := field.Tag.Get("yaml")
			if key == "" || value.IsZero() && !file.empty[key] {
				continue
			}
			target := reflect.ValueOf(&merged).Elem().FieldByIndex(field.Index)
			if setIn[key] != "" && !reflect.DeepEqual(target.Interface(), value.Interface()) {
				warnings = append(warnings, fmt.Sprintf("ignoring %s in %s, because %s sets it too; remove one of them", key, setIn[key], name))
			}
			target.Set(value)
			setIn[key], merged.empty[key] = name, file.empty[key]
		}
	}
	return merged, warnings, nil
}

// configNames names the files that --config selects, for messages.
func configNames(name string) string { return strings.Join(configFiles(name), ", ") }

// readConfig reads the configuration file; it may be absent unless it was
// asked for.
func readConfig(name string, required bool) (fileConfig, error) {
	var config fileConfig
	file, err := os.Open(name)
	if errors.Is(err, fs.ErrNotExist) && !required {
		return config, nil
	}
	if err != nil {
		return config, fmt.Errorf("read configuration: %w", err)
	}
	defer file.Close()
	data, err := io.ReadAll(io.LimitReader(file, maxConfigBytes+1))
	if err != nil {
		return config, fmt.Errorf("read configuration %s: %w", name, err)
	}
	if len(data) > maxConfigBytes {
		return config, fmt.Errorf("read configuration %s: file is larger than %d bytes", name, maxConfigBytes)
	}

	if config.unread, err = textfile.ReadYAML(data, &config); err != nil {
		return config, fmt.Errorf("read configuration %s: %w", name, err)
	}
	var values map[string]any
	if _, err := textfile.ReadYAML(data, &values); err != nil {
		return config, fmt.Errorf("read configuration %s: %w", name, err)
	}
	for key, value := range values {
		if value == "" {
			if config.empty == nil {
				config.empty = map[string]bool{}
			}
			config.empty[key] = true
		}
	}
	for i, entry := range config.Allow {
		if entry.Stack == "" || entry.Rule == "" {
			return config, fmt.Errorf("read configuration %s: allow entry %d: stack and rule are required", name, i+1)
		}
	}
	return config, nil
}
