package control

import "time"

// Audience returns the audience (the "aud" claim) that the ID tokens of CI jobs must have. It
// includes the cluster ID, so that a token sent to one cluster cannot be replayed against another.
func Audience(cluster string) string { return "gitswarm:" + cluster }

// TrustedJobs identifies the CI jobs of a repository that may authenticate with OIDC ID tokens.
type TrustedJobs struct {
	Forge        string `json:"forge"`
	Issuer       string `json:"issuer"`
	Repository   string `json:"repository"`
	Ref          string `json:"ref,omitempty" doc:"jobs on other refs are rejected"`
	RepositoryID string `json:"repository_id,omitempty" doc:"the forge's repository ID, pinned by the first job"`
}

// Trusted is the response to trust-jobs. It holds the settings that the CI jobs need to connect.
type Trusted struct {
	Token
	Audience string `json:"audience" doc:"audience that the jobs' ID tokens must have"`
	Pin      string `json:"pin,omitempty" doc:"fingerprint of the cluster's CA"`
}

// TrustedPeople log in at the cluster's OpenID provider.
type TrustedPeople struct {
	Email  string `json:"email,omitempty" doc:"email address verified by the provider"`
	Domain string `json:"domain,omitempty" doc:"domain of a verified email address"`
	Group  string `json:"group,omitempty" doc:"group name as reported by the provider"`
	Issuer string `json:"issuer" doc:"OIDC issuer that the rule applies to; users of other providers do not match"`
}

// Token is a user's right to use this API remotely, as users see it.
type Token struct {
	ID      string    `json:"id"`
	Name    string    `json:"name"`
	Role    string    `json:"role"`
	Source  string    `json:"source,omitempty" doc:"source that the token is restricted to, or env:NAME"`
	Created time.Time `json:"created"`
	Expires time.Time `json:"expires,omitzero"`
	Expired bool      `json:"expired,omitempty"`

	Environment string `json:"environment,omitempty" doc:"environment that the token is restricted to"`

	Jobs   *TrustedJobs   `json:"jobs,omitempty" doc:"CI jobs that authenticate without a secret; this token does not expire"`
	People *TrustedPeople `json:"people,omitempty" doc:"users who log in through the OpenID provider; this token does not expire"`
}

// MadeToken is a token that was made.
type MadeToken struct {
	Token
	Secret  string `json:"secret" doc:"the full token; shown only once"`
	Pin     string `json:"pin,omitempty" doc:"fingerprint of the cluster's CA"`
	Command string `json:"command" doc:"command to run on the client"`
}
