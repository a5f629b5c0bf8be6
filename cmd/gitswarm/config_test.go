package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestASecondDocumentOfTheConfigurationIsNamed(t *testing.T) {
	name := filepath.Join(t.TempDir(), "config.yaml")
	for text, want := range map[string]int{
		"data_dir: /srv\n":                         0,
		"---\ndata_dir: /srv\n...\n":               0,
		"data_dir: /srv\n---\nlog_level: debug\n":  2,
		"data_dir: /srv\n---\n: [no yaml\n":        1,
		"\ufeffdata_dir: /srv\r\n---\r\nallow: []": 2,
	} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		config, err := readConfig(name, true)
		if err != nil || config.DataDir != "/srv" || config.LogLevel != "" || config.unread != want {
			t.Errorf("%q: %+v, %v; want the first document, and line %d named", text, config, err, want)
		}
	}
	for text, want := range map[string]string{
		"data_dri: /srv\n":                 "line 1: field data_dri not found",
		"allow:\n\t- stack: shop\n":        "line 2, column 1: a tab where YAML needs spaces",
		"data_dir: /srv\nallow:\u00a0[]\n": "line 2, column 7: a no-break space",
		"data_dir: [\n":                    "is not valid YAML",
	} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := readConfig(name, true); err == nil || strings.Contains(err.Error(), "main.") || !strings.Contains(err.Error(), want) {
			t.Errorf("%q is called %v, want %s", text, err, want)
		}
	}
}

func TestSettingsOfTheLegacyFileApplyUnlessOverridden(t *testing.T) {
	legacy := writeFile(t, "data_dir: /data\nhttp_listen: ''\nhttps_listen: ''\nruntime: runc\nlabels: {disk: ssd}\n")
	current := writeFile(t, "data_dir:\nhttps_listen: ':8443'\nruntime: runc\nlog_level: debug\n")
	got, warnings, err := mergeConfigs([]string{legacy, current}, true)
	if err != nil || got.DataDir != "/data" || got.Labels["disk"] != "ssd" || got.LogLevel != "debug" ||
		!got.empty["http_listen"] || got.empty["https_listen"] || got.HTTPSListen != ":8443" {
		t.Errorf("got %+v, %v", got, err)
	}
	if len(warnings) != 1 || !strings.Contains(warnings[0], "https_listen in "+legacy) {
		t.Errorf("got warnings %q, want one for https_listen", warnings)
	}
}
