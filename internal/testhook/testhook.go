// Package testhook gives the simulated cluster of test/operations access to unexported parts of public
// packages, whose exported names are frozen by the compatibility promise. It changes no behaviour
// unless a hook is called, and only tests call them.
//
// Each package sets its hook when it is initialized. The hooks have the type any because their real
// types, which the comments give, would cause import cycles.
package testhook

var (
	// SetRegistryTransport replaces the network for registries without a CA of their own.
	SetRegistryTransport any // func(*registry.Config, http.RoundTripper)

	// SetBucketDialer replaces the network for all backup targets of the process.
	SetBucketDialer any // func(dial func(ctx context.Context, network, address string) (net.Conn, error))

	// PollLocal polls one local repository for every source. Sockets and inotify block virtual time.
	PollLocal any // func(s *gitsync.Syncer, dir string)

	// LoadInProcess loads Compose files without the sandboxed child process, and so without limits.
	LoadInProcess any // func(*compose.Limits)

	// NewBuilder returns a Builder that calls a function instead of BuildKit.
	NewBuilder any // func(func(wire.BuildRequest, io.Reader) (*buildproto.Result, error)) *nodeagent.Builder

	// OpenVolumeStore returns the volume methods of a runtime.Runtime for the volumes below dir. They need
	// neither containerd nor root. The function list returns the containers that may mount the volumes.
	OpenVolumeStore any // func(dir string, list func(context.Context) ([]runtime.Observed, error)) (any, error)
)
