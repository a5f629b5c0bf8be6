package webhook

import "strings"

// Setting is a field on a forge's webhook settings page and the value to enter in it.
type Setting struct {
	Field string `json:"field"`
	Value string `json:"value"`
}

// settingsPage describes a forge's webhook settings page.
type settingsPage struct {
	menuPath                   string
	address, secret, verify    string // field labels
	events, push, kind, format string
}

func settingsPages() map[string]settingsPage {
	gitea := settingsPage{
		menuPath: "Settings, Webhooks, Add webhook", address: "Target URL", secret: "Secret",
		events: "Trigger on", push: "Custom events: Push, Pull Request, Pull Request Labeled, Pull Request Synchronized", kind: "POST content type", format: "application/json",
	}
	return map[string]settingsPage{
		"github": {
			menuPath: "Settings, Webhooks, Add webhook", address: "Payload URL", secret: "Secret", verify: "SSL verification",
			events: "Events", push: "Pushes, Pull requests", kind: "Content type", format: "application/json",
		},
		"gitlab": {
			menuPath: "Settings, Webhooks, Add new webhook", address: "URL", secret: "Secret token", verify: "SSL verification",
			events: "Trigger", push: "Push events, Merge request events",
		},
		"gitea": gitea, "forgejo": gitea,
		"bitbucket": {
			menuPath: "Repository settings, Webhooks, Add webhook", address: "URL", secret: "Secret", verify: "Certificate verification",
			events: "Triggers", push: "Repository push",
		},
	}
}

// Settings returns the menu path to a forge's webhook settings page and the values to enter there.
// For an unknown forge, the menu path is empty and the settings are generic.
func Settings(forge, address, secret string) (where string, settings []Setting) {
	p, known := settingsPages()[forge]
	if !known {
		return "", []Setting{{"URL", address}, {"Secret", secret}, {"Events", "pushes"}}
	}
	for _, s := range []Setting{
		{p.address, address},
		{p.kind, p.format},
		{p.secret, secret},
		{p.verify, Unverified},
		{p.events, p.push},
	} {
		if s.Field != "" {
			settings = append(settings, s)
		}
	}
	return p.menuPath, settings
}

// Unverified is the value of the setting for TLS verification, unless the API has a public certificate.
const Unverified = "off, unless the server trusts the cluster CA"

// ForgeOf guesses the forge type from the host name in a repository URL. It returns "" if the host
// name gives no hint.
func ForgeOf(repository string) string {
	_, host, hasScheme := strings.Cut(repository, "://")
	if !hasScheme {
		host = repository
	}
	host, _, _ = strings.Cut(host, "/")
	host = strings.ToLower(host[strings.LastIndex(host, "@")+1:])
	host, _, _ = strings.Cut(host, ":")
	for _, known := range [][2]string{
		{"github", "github"}, {"gitlab", "gitlab"}, {"forgejo", "forgejo"}, {"codeberg.org", "forgejo"}, {"gitea", "gitea"}, {"bitbucket", "bitbucket"},
	} {
		if strings.Contains(host, known[0]) {
			return known[1]
		}
	}
	return ""
}
