package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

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
