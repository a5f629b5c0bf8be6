package control

// SourcePurge lists what is removed along with a source.
type SourcePurge struct {
	Stacks    []string `json:"stacks,omitempty" doc:"including previews"`
	Volumes   []string `json:"volumes,omitempty" doc:"of those stacks; deleted after their retention period"`
	Keyspaces []string `json:"keyspaces,omitempty" doc:"stacks with keys in the key-value store; deleted after their retention period"`
	Variables []string `json:"variables,omitempty" doc:"stacks whose stored variables are deleted"`
	Keys      []string `json:"keys,omitempty" doc:"public keys of the environment's encryption keys"`
	Secrets   []string `json:"secrets,omitempty" doc:"the environment's own external secrets and configs, as KIND/NAME"`
	Grants    []string `json:"grants,omitempty" doc:"what is shared with the environment, as RULE VALUE"`
	Tokens    []string `json:"tokens,omitempty" doc:"IDs of the tokens and trust rules that are limited to the source or its environment"`
}
