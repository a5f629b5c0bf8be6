package main

import (
	"fmt"
	"io"
	"log/slog"
	"reflect"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/daemon"
	"github.com/gitswarm/gitswarm/internal/cli"
)

// loadConfig parses and validates text as the configuration file of a daemon started without flags.
func loadConfig(t *testing.T, text string) (daemon.Config, error) {
	t.Helper()
	flags := daemonFlags{
		config: writeFile(t, text), dataDir: daemon.DefaultDataDir, runDir: daemon.DefaultRunDir, level: "info",
		http: daemon.DefaultHTTPListen, https: daemon.DefaultHTTPSListen, balancing: "auto", loginHeader: "X-Forwarded-User",
	}
	config, err := flags.read(daemonCommand(&cli.App{Stdout: io.Discard, Stderr: io.Discard}))
	if err != nil {
		return config, err
	}
	return config, config.Check()
}

func TestConfigKeysAreAppliedAndValidated(t *testing.T) {
	const proxied = "api_listen: :2380\nlogin_proxies: [10.0.0.5]\n"
	keys := map[string]struct {
		with    string // other keys that this key depends on
		value   string
		field   func(daemon.Config) any
		want    string
		invalid []string
	}{
		"data_dir":        {"", "/srv/d", func(c daemon.Config) any { return c.DataDir }, "/srv/d", []string{"[a]"}},
		"run_dir":         {"", "/srv/r", func(c daemon.Config) any { return c.RunDir }, "/srv/r", []string{"{a: b}"}},
		"containerd":      {"", "/run/c.sock", func(c daemon.Config) any { return c.Containerd }, "/run/c.sock", nil},
		"runtime":         {"", "runc", func(c daemon.Config) any { return c.Runtime }, "runc", nil},
		"registry_config": {"", "/c.json", func(c daemon.Config) any { return c.RegistryConfig }, "/c.json", nil},
		"secret_command":  {"", "pass {name}", func(c daemon.Config) any { return c.SecretCommand }, "pass {name}", []string{"[pass, x]"}},
		"acme_dns":        {"", "/bin/dns", func(c daemon.Config) any { return c.ACMEDNS }, "/bin/dns", nil},

		"floating_ip_command":   {"", "/bin/move", func(c daemon.Config) any { return c.FloatingIPCommand }, "/bin/move", nil},
		"floating_ip_interface": {"", "eth1", func(c daemon.Config) any { return c.FloatingIPInterface }, "eth1", nil},

		"address_pool": {"", "[10.128.0.1/9]", func(c daemon.Config) any { return c.AddressPool }, "[10.128.0.0/9]",
			[]string{"[10.0.0.0]", "[10.0.0.0/28]", `["fd00::/16"]`, "10.0.0.0/8"}},
		"log_level":      {"", "DEBUG", func(c daemon.Config) any { return c.Log.Enabled(t.Context(), slog.LevelDebug) }, "true", []string{"loud"}},
		"listen":         {"", "10.0.0.1", func(c daemon.Config) any { return c.Listen }, "10.0.0.1", []string{"10.0.0.1:99999"}},
		"advertise":      {"", "10.0.0.1:2377", func(c daemon.Config) any { return c.Advertise }, "10.0.0.1:2377", []string{"https://m1:2377"}},
		"data_path":      {"", "10.0.0.2", func(c daemon.Config) any { return c.DataPath }, "10.0.0.2", []string{"eth1", "10.0.0.2:4789"}},
		"api_listen":     {"", ":2380", func(c daemon.Config) any { return c.APIListen }, ":2380", []string{"2380", "true", `"0.0.0.0:"`}},
		"login_proxies":  {"api_listen: :2380\n", "[10.0.0.5]", func(c daemon.Config) any { return c.LoginProxy.Addresses }, "[10.0.0.5/32]", []string{"[proxy]"}},
		"login_header":   {proxied, "X-User", func(c daemon.Config) any { return c.LoginProxy.Header }, "X-User", []string{`"X-User:"`}},
		"metrics_listen": {"", "127.0.0.1:9323", func(c daemon.Config) any { return c.MetricsListen }, "127.0.0.1:9323", []string{"9323"}},
		"http_listen":    {"", `""`, func(c daemon.Config) any { return c.HTTPListen }, "", []string{"80", "off", "false", ":0", ":443"}},
		"https_listen":   {"", "''", func(c daemon.Config) any { return c.HTTPSListen }, "", []string{"none", "localhost:443"}},

		"service_balancing": {"", "nft", func(c daemon.Config) any { return c.Balancing }, "nft", []string{"ipvs"}},
		"allow": {"", "[{stack: a, rule: docker-api}]", func(c daemon.Config) any { return c.Allow[0].Rule }, "docker-api", []string{
			"[{stack: a, rule: priviledged}]", `[{stack: "*", rule: privileged}]`, "[{stack: a/web, rule: privileged}]",
			`[{stack: a, service: "*", rule: privileged}]`, "[{stack: a}]",
		}},
		"labels":    {"", "{ssd: True, rack: 07}", func(c daemon.Config) any { return c.Offer.Labels }, "map[rack:07 ssd:True]", []string{"{disk: }"}},
		"resources": {"", "{gpu: 2}", func(c daemon.Config) any { return len(c.Offer.Generic) }, "1", []string{`{gpu: ""}`}},
	}
	for field := range reflect.TypeFor[fileConfig]().Fields() {
		key := field.Tag.Get("yaml")
		test, covered := keys[key]
		if key == "" {
			continue
		}
		if !covered {
			t.Errorf("%s is not covered by this test", key)
			continue
		}
		config, err := loadConfig(t, test.with+key+": "+test.value+"\n")
		if err != nil {
			t.Errorf("%s: %s: unexpected error: %v", key, test.value, err)
		} else if got := fmt.Sprint(test.field(config)); got != test.want {
			t.Errorf("%s: %s: got %q, want %q", key, test.value, got, test.want)
		}
		for _, value := range test.invalid {
			if _, err := loadConfig(t, test.with+key+": "+value+"\n"); err == nil {
				t.Errorf("%s: %s: got no error, want one", key, value)
			}
		}
	}
}

func TestEmptyConfigKeyKeepsDefault(t *testing.T) {
	config, err := loadConfig(t, "http_listen:\nhttps_listen: ~\ndata_dir: \"\"\n")
	if err != nil || config.HTTPListen != ":80" || config.HTTPSListen != ":443" || config.DataDir != daemon.DefaultDataDir {
		t.Errorf("got %+v, %v", config, err)
	}
}

func TestAllInvalidSettingsAreReported(t *testing.T) {
	_, err := loadConfig(t, "api_listen: nowhere\ndata_path: eth1\n")
	if err == nil || !strings.Contains(err.Error(), "api_listen: ") || !strings.Contains(err.Error(), "data_path: ") {
		t.Errorf("got %v", err)
	}
}
