package control

// SourceRequest is a request to watch a git repository.
type SourceRequest struct {
	URL         string `json:"url" minLength:"1" maxLength:"4096" doc:"file path, file://, http(s)://, ssh:// or user@host:path"`
	Branch      string `json:"branch,omitempty" maxLength:"255" doc:"defaults to the remote's HEAD"`
	Path        string `json:"path,omitempty" maxLength:"4096" doc:"directory within the repository"`
	Environment string `json:"environment,omitempty" maxLength:"255" doc:"environment defined in gitswarm.yaml"`
	PollSeconds int    `json:"pollSeconds,omitempty" minimum:"0" maximum:"86400" doc:"defaults to 30"`
	Username    string `json:"username,omitempty" maxLength:"255"`
	Password    string `json:"password,omitempty" maxLength:"65536" doc:"password or access token"`
	SSHKey      string `json:"sshKey,omitempty" maxLength:"65536" doc:"PEM"`
	KnownHosts  string `json:"knownHosts,omitempty" maxLength:"262144"`
	Approved    bool   `json:"approved,omitempty" doc:"deploy the first sync without waiting for gitswarm approve"`

	CredentialFrom string `json:"credentialFrom,omitempty" maxLength:"255" doc:"ID of a source with the same URL, whose credential is used if none is given"`

	GitHubAppID  string `json:"githubAppID,omitempty" maxLength:"100" doc:"app ID or client ID of a GitHub App, used instead of a password"`
	GitHubAppKey string `json:"githubAppKey,omitempty" maxLength:"65536" doc:"private key of the GitHub App, PEM"`
}

// SourceUpdate is the request body for updating a source. Unset fields are left unchanged.
type SourceUpdate struct {
	Branch      *string `json:"branch,omitempty" maxLength:"255" doc:"empty means the remote's HEAD"`
	Path        *string `json:"path,omitempty" maxLength:"4096" doc:"directory within the repository; empty means the root"`
	Environment *string `json:"environment,omitempty" maxLength:"255" doc:"environment defined in gitswarm.yaml"`
	PollSeconds *int    `json:"pollSeconds,omitempty" minimum:"0" maximum:"86400" doc:"0 means 30"`
	Discovery   string  `json:"discovery,omitempty" enum:"all,first-level" doc:"how stacks are discovered: all Compose files, or only compose.yaml directly below the path, as in earlier releases"`
	Username    string  `json:"username,omitempty" maxLength:"255"`
	Password    string  `json:"password,omitempty" maxLength:"65536" doc:"password or access token"`
	SSHKey      string  `json:"sshKey,omitempty" maxLength:"65536" doc:"PEM"`
	KnownHosts  string  `json:"knownHosts,omitempty" maxLength:"262144"`

	GitHubAppID  string `json:"githubAppID,omitempty" maxLength:"100" doc:"app ID or client ID of a GitHub App, used instead of a password"`
	GitHubAppKey string `json:"githubAppKey,omitempty" maxLength:"65536" doc:"private key of the GitHub App, PEM"`
}

// Webhook holds the paths and secrets of a source's push webhook.
type Webhook struct {
	Path string `json:"path" doc:"path on the user API; it contains the secret, which can only trigger a fetch"`

	SignedPath   string `json:"signedPath" doc:"path for git servers that sign requests with the secret; not itself secret"`
	Secret       string `json:"secret" doc:"secret that git servers sign requests with, or that GitLab sends as a token"`
	SigningToken string `json:"signingToken" doc:"the secret in the format of signing_token in GitLab's API"`
	Forge        string `json:"forge,omitempty" doc:"github, gitlab, gitea, forgejo or bitbucket, if it can be inferred from the repository URL"`
}
