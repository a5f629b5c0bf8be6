package control

// PortForwardRequest asks for a tunnel to a TCP port of a running task.
type PortForwardRequest struct {
	Target string `json:"target" minLength:"1" maxLength:"512" doc:"as for /v1/exec"`
	Port   uint16 `json:"port" minimum:"1"`
}

// CopyRequest asks for files to be copied from or to a running task.
type CopyRequest struct {
	Target     string `json:"target" minLength:"1" maxLength:"512" doc:"as for /v1/exec"`
	Path       string `json:"path" minLength:"1" maxLength:"4096" doc:"relative to the container's root"`
	Upload     bool   `json:"upload,omitempty" doc:"copy to the container instead of from it"`
	Name       string `json:"name,omitempty" maxLength:"4096" doc:"an upload's only top-level entry, which becomes path unless that is a directory"`
	KeepOwner  bool   `json:"keepOwner,omitempty" doc:"apply the user and group IDs of an upload"`
	FollowLink bool   `json:"followLink,omitempty" doc:"if path is a symbolic link, download its target"`
	Sync       bool   `json:"sync,omitempty" doc:"on a local cluster, an upload to / that later containers of the same definition get too; a character device removes a file or an empty directory. Without upload, later containers of the stack no longer get earlier uploads, and stdout lists the tasks that have them"`
}

// ExecRequest asks for a process in a running task.
type ExecRequest struct {
	Target     string   `json:"target" minLength:"1" maxLength:"512" doc:"STACK/SERVICE, STACK/SERVICE.SLOT or a task ID; the first healthy replica is used"`
	Args       []string `json:"args" minItems:"1" maxItems:"1024"`
	Env        []string `json:"env,omitempty" maxItems:"1024" doc:"K=V"`
	User       string   `json:"user,omitempty" maxLength:"255"`
	WorkingDir string   `json:"workingDir,omitempty" maxLength:"4096"`
	TTY        bool     `json:"tty,omitempty"`
	Stdin      bool     `json:"stdin,omitempty"`
	Rows       uint16   `json:"rows,omitempty"`
	Cols       uint16   `json:"cols,omitempty"`
}

// RunRequest is a request to run a one-off task of a service alongside its replicas.
type RunRequest struct {
	Service    string   `json:"service" minLength:"3" maxLength:"512" doc:"STACK/SERVICE"`
	Args       []string `json:"args,omitempty" maxItems:"1024" doc:"arguments to the entrypoint; defaults to the service's command"`
	Entrypoint []string `json:"entrypoint,omitempty" maxItems:"1024" doc:"defaults to the service's entrypoint; a single empty string clears it"`
	Env        []string `json:"env,omitempty" maxItems:"1024" doc:"K=V"`
	User       string   `json:"user,omitempty" maxLength:"255"`
	WorkingDir string   `json:"workingDir,omitempty" maxLength:"4096"`
	TTY        bool     `json:"tty,omitempty"`
	Stdin      bool     `json:"stdin,omitempty"`
	Rows       uint16   `json:"rows,omitempty"`
	Cols       uint16   `json:"cols,omitempty"`
	Seconds    int      `json:"seconds,omitempty" minimum:"0" maximum:"31536000" doc:"timeout in seconds; 0 means no timeout. Applies only to detached tasks"`
}

// RunStarted identifies a detached one-off task.
type RunStarted struct {
	ID string `json:"id"`
}
