package forge

import (
	"cmp"
	"encoding/json"
	"regexp"
	"slices"
	"strings"
)

// HasLabel reports whether the pull request has a label. It ignores case.
func (p PullRequest) HasLabel(name string) bool {
	return slices.ContainsFunc(strings.Split(p.labels, "\n"), func(label string) bool { return strings.EqualFold(label, name) })
}

// label is a label's name in an API response. GitLab sends a string, and the other forges an object.
type label string

func (l *label) UnmarshalJSON(data []byte) error {
	if json.Unmarshal(data, (*string)(l)) == nil {
		return nil
	}
	return json.Unmarshal(data, &struct {
		Name *label `json:"name"`
	}{l})
}

func joinLabels(labels []label) string {
	var names []string
	for _, name := range labels {
		names = append(names, strings.ReplaceAll(string(name), "\n", " "))
	}
	return strings.Join(names, "\n")
}

// account is the author of a pull request in an API response.
type account struct {
	Login    string `json:"login"`
	Username string `json:"username"` // GitLab's name for Login
	Type     string `json:"type"`     // GitHub only
}

func (a account) name() string { return cmp.Or(a.Login, a.Username) }

// botName matches the accounts of GitLab's access tokens, its service accounts, those of Gitea's and Forgejo's
// Actions, and names such as renovate-bot. Only GitHub marks the author of a pull request as a bot.
var botName = regexp.MustCompile(`(?i)^(project|group)_\d+_bot|^service_account_|^(gitea|forgejo)-actions$|[-_]bot$`)

func (a account) isBot() bool { return a.Type == "Bot" || botName.MatchString(a.name()) }

// isDraft falls back on the default title prefixes, because older versions of Gitea do not send the field.
func (p pullResponse) isDraft() bool {
	if p.Draft != nil {
		return *p.Draft
	}
	title := strings.ToUpper(p.Title)
	return strings.HasPrefix(title, "WIP:") || strings.HasPrefix(title, "[WIP]")
}
