package control

// UpRequest deploys a working tree to the local cluster. Paths are relative to the archive's root.
type UpRequest struct {
	Stack    string   `json:"stack" pattern:"^[a-z0-9][a-z0-9_-]{0,62}$"`
	HostDir  string   `json:"hostDir" minLength:"1" maxLength:"4096" doc:"absolute path of the project on this host"`
	Dir      string   `json:"dir,omitempty" maxLength:"4096" doc:"project directory within the archive"`
	Files    []string `json:"files" minItems:"1" maxItems:"256" doc:"Compose files within the archive, in merge order"`
	Profiles []string `json:"profiles,omitempty" maxItems:"100"`
	Approve  string   `json:"approve,omitempty" maxLength:"255" doc:"ID of the plan to approve, from an earlier response"`
	Archive  []byte   `json:"archive" doc:"uncompressed tar archive"`

	Variables map[string]string `json:"variables,omitzero" required:"false" doc:"the project's uncommitted .env file; replaces the variables of the previous one"`
}

// UpResult describes an accepted UpRequest.
type UpResult struct {
	After    uint64   `json:"after,omitempty" doc:"ID of the last rollout that had ended before the request"`
	Warnings []string `json:"warnings,omitempty"`
}

// DownRequest removes a stack from the local cluster.
type DownRequest struct {
	Stack   string `json:"stack" pattern:"^[a-z0-9][a-z0-9_-]{0,62}$"`
	HostDir string `json:"hostDir,omitempty" maxLength:"4096" doc:"if set, the stack must have been deployed from this directory, and volumes from another one are kept"`
	Volumes bool   `json:"volumes,omitempty" doc:"also delete the stack's volumes and keys"`

	Purge    bool     `json:"purge,omitempty" doc:"delete the data of the volumes at once, instead of setting it aside for a day"`
	Declared []string `json:"declared,omitzero" required:"false" maxItems:"10000" doc:"if present, only volumes with these names are deleted"`
}

// DownResult describes a completed DownRequest.
type DownResult struct {
	Removed bool     `json:"removed" doc:"false if the stack did not exist"`
	Volumes []string `json:"volumes,omitempty" doc:"the stack's volumes, which were kept or deleted as requested"`
	Keys    int      `json:"keys,omitempty" doc:"number of its keys in the key-value store, which were likewise kept or deleted"`

	Kept []string `json:"kept,omitempty" doc:"volumes that were not deleted although that was requested, each with the reason"`
}

// LocalCluster describes a cluster that `gitswarm up` created.
type LocalCluster struct {
	URLs   map[string][]string `json:"urls" doc:"by service ID"`
	Stacks []string            `json:"stacks,omitempty"`
	Stored []string            `json:"stored,omitempty" doc:"kinds of data that would be lost with the cluster"`
}
