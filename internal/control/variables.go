package control

import "time"

// VariablesRequest changes the stored variables of a stack atomically.
type VariablesRequest struct {
	Set     map[string]string `json:"set,omitempty" doc:"values by name"`
	Remove  []string          `json:"remove,omitempty"`
	Expose  []string          `json:"expose,omitempty" doc:"variables that may be used in public keys, such as image and ports"`
	Replace bool              `json:"replace,omitempty" doc:"remove the variables that are not in set"`
	Revert  bool              `json:"revert,omitempty" doc:"return to the variables of the last healthy revision; excludes the other fields"`
	Preview bool              `json:"preview,omitempty" doc:"change the variables of the stack's previews instead"`

	Generate []string `json:"generate,omitempty" doc:"variables under x-gitswarm.generate that may get a new value although the stack has data"`

	Keep   []string `json:"-"` // variables that Replace leaves in place
	DotEnv bool     `json:"-"` // Set is the .env file of `gitswarm up`, or nil if there is none; it replaces the previous file's variables
}

// VariablesResult is the result of a VariablesRequest.
type VariablesResult struct {
	Summary string // "set variables A, B; removed variable C", or empty if nothing changed
}

// Variable describes a stored variable without its value.
type Variable struct {
	Stack    string    `json:"stack"`
	Name     string    `json:"name"`
	Preview  bool      `json:"preview" doc:"it is for the stack's previews"`
	Exposed  bool      `json:"exposed" doc:"it is used in a public key, such as image or ports, or was allowed there"`
	Deployed bool      `json:"deployed" doc:"the running revision uses this value; always false for previews"`
	Changed  time.Time `json:"changed"`
	By       string    `json:"by,omitempty"`

	Unused   bool `json:"unused,omitempty" doc:"no service refers to it"`
	Outdated bool `json:"outdated,omitempty" doc:"the running revision has an earlier value"`

	Generated bool `json:"generated,omitempty" doc:"the cluster has generated the value"`

	Public *string `json:"public,omitempty" doc:"only on request: the value, if the stack shows it anyway in a public key"`
}

// VariableValue is the value of a stored or generated variable.
type VariableValue struct {
	Value string `json:"value"`
}
