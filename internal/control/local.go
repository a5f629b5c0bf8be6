package control

import "github.com/gitswarm/gitswarm/internal/develop"

// UpRequest deploys a working tree to the local cluster. Paths are relative to the root of Tree or Archive.
type UpRequest struct {
	Stack    string   `json:"stack" pattern:"^[a-z0-9][a-z0-9_-]{0,62}$"`
	HostDir  string   `json:"hostDir" minLength:"1" maxLength:"4096" doc:"absolute path of the project on this host"`
	Dir      string   `json:"dir,omitempty" maxLength:"4096" doc:"project directory within the archive"`
	Files    []string `json:"files" minItems:"1" maxItems:"256" doc:"Compose files within the archive, in merge order"`
	Profiles []string `json:"profiles,omitempty" maxItems:"100"`
	Approve  string   `json:"approve,omitempty" maxLength:"255" doc:"ID of the plan to approve, from an earlier response"`
	Archive  []byte   `json:"archive,omitempty" doc:"instead of tree: an uncompressed tar archive, which is deployed like a commit"`

	Variables map[string]string `json:"variables,omitzero" required:"false" doc:"the project's uncommitted .env file; replaces the variables of the previous one"`

	Tree *LocalTree `json:"tree,omitempty"`
}

// LocalTree is a working tree that the manager reads, and containers mount, where it is.
type LocalTree struct {
	Root     string   `json:"root" minLength:"1" maxLength:"4096" doc:"absolute path on this host"`
	Paths    []string `json:"paths,omitempty" doc:"the files that the stack is loaded and built from, with their directories"`
	Describe bool     `json:"describe,omitempty" doc:"deploy nothing, and return only the outline, from which paths follow"`
	Home     string   `json:"home,omitempty" maxLength:"4096" doc:"what ~ stands for"`
	Services []string `json:"services,omitempty" maxItems:"1000" doc:"start only these and their dependencies, besides those that run"`

	Shell      map[string]string `json:"shell,omitempty" doc:"variables that override stored ones and files; they are not stored"`
	SkipDotEnv bool              `json:"skipDotEnv,omitempty" doc:"do not interpolate with the variables of .env"`

	DataDirs  []string `json:"dataDirs,omitempty" doc:"mounted host paths without files in git; they stay volumes if an earlier version made them so"`
	Encrypted []string `json:"encrypted,omitempty" doc:"mounted host paths of files to decrypt"`
}

// UpResult describes an accepted UpRequest.
type UpResult struct {
	After    uint64   `json:"after,omitempty" doc:"ID of the last rollout that had ended before the request"`
	Warnings []string `json:"warnings,omitempty"`

	Outline develop.Outline `json:"outline,omitzero" required:"false"`
}

// DownRequest removes a stack from the local cluster.
type DownRequest struct {
	Stack   string `json:"stack" pattern:"^[a-z0-9][a-z0-9_-]{0,62}$"`
	HostDir string `json:"hostDir,omitempty" maxLength:"4096" doc:"if set, the stack must have been deployed from this directory, and volumes from another one are kept"`
	Volumes bool   `json:"volumes,omitempty" doc:"also delete the stack's volumes and keys"`

	Purge    bool     `json:"purge,omitempty" doc:"delete the data of the volumes at once, instead of setting it aside for a day"`
	Declared []string `json:"declared,omitzero" required:"false" maxItems:"10000" doc:"if present, only volumes with these names are deleted; SERVICE.* stands for the anonymous volumes of a service"`
	Services []string `json:"services,omitempty" maxItems:"1000" doc:"remove only the containers of these services and of those that depend on them"`
}

// DownResult describes a completed DownRequest.
type DownResult struct {
	Removed bool     `json:"removed" doc:"false if the stack did not exist"`
	Volumes []string `json:"volumes,omitempty" doc:"the stack's volumes, which were kept or deleted as requested"`
	Keys    int      `json:"keys,omitempty" doc:"number of its keys in the key-value store, which were likewise kept or deleted"`

	Kept []string `json:"kept,omitempty" doc:"volumes that were not deleted although that was requested, each with the reason"`

	Services []string `json:"services,omitempty" doc:"if the request names services, all whose containers were removed"`
}

// LocalCluster describes a cluster that `gitswarm up` created.
type LocalCluster struct {
	URLs   map[string][]string `json:"urls" doc:"by service ID"`
	Stacks []string            `json:"stacks,omitempty"`
	Stored []string            `json:"stored,omitempty" doc:"kinds of data that would be lost with the cluster"`
	Dirs   map[string]string   `json:"dirs,omitempty" doc:"the projects' directories on this host, by stack"`
}
