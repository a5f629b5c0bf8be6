package previews

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// overrideHint is appended to errors about features that only production may use.
const overrideHint = "; override it in a Compose file listed under `previews.overrides` in gitswarm.yaml"

// rejectSharedStorage rejects mounts of existing data on the nodes or on remote storage. Such
// mounts would let a pull request read or modify production data.
func (b *builder) rejectSharedStorage() {
	external := map[string]bool{}
	for _, volume := range b.Stack.Volumes {
		external[volume.Name] = volume.External
	}
	for _, service := range b.Stack.Services {
		for _, mount := range service.Task.Mounts {
			switch {
			case mount.Kind == swarm.MountVolume && external[mount.Source]:
				b.reject(service.Name, "volumes", fmt.Sprintf("volume %s is external, but previews can only use their own volumes; remove `external:`%s",
					strings.TrimPrefix(mount.Source, "_/"), overrideHint))
			case mount.Volume != "" && mount.Filesystem != "tmpfs":
				b.reject(service.Name, "volumes", fmt.Sprintf("previews cannot mount volumes with driver_opts (%s); remove `driver_opts:`%s", mount.Source, overrideHint))
			case mount.Kind == swarm.MountBind:
				b.reject(service.Name, "volumes", fmt.Sprintf("previews cannot mount node directories (%s); mount a volume or files from the repository%s", mount.Source, overrideHint))
			}
		}
	}
}

// rejectNodeResources rejects exclusive node resources: devices, GPUs, generic resources and host
// ports.
func (b *builder) rejectNodeResources() {
	for _, service := range b.Stack.Services {
		for _, device := range service.Task.Devices {
			b.reject(service.Name, "devices", "previews cannot use node devices ("+device.Source+")"+overrideHint)
		}
		if generic := service.Reservations.Generic; service.Task.GPUs.Vendor != "" {
			b.reject(service.Name, "deploy", "previews cannot use GPUs"+overrideHint)
		} else if len(generic) > 0 {
			b.reject(service.Name, "deploy", "previews cannot reserve generic resources ("+generic[0].Kind+")"+overrideHint)
		}
		if len(service.Task.HostPorts) > 0 {
			b.reject(service.Name, "ports", fmt.Sprintf("previews cannot publish host ports (%d); give the service a host name: x-gitswarm: {http: NAME}",
				service.Task.HostPorts[0].Published))
		}
	}
}

// external is the name prefix of secrets and configs that are stored in the cluster.
const external = "external:"

// rejectExternalSecrets rejects external secrets and configs that are not on the allowlist.
func (b *builder) rejectExternalSecrets() {
	for _, service := range b.Stack.Services {
		files := service.Task.Files
		if service.Build != nil {
			files = slices.Concat(files, service.Build.Secrets)
		}
		for _, file := range files {
			name, isExternal := strings.CutPrefix(file.Name, external)
			if isExternal && !slices.Contains(b.Rules.Secrets, name) {
				b.reject(service.Name, string(file.Kind)+"s", fmt.Sprintf("previews may not read the external %s %s; add it to `previews.secrets` in gitswarm.yaml, or use a file instead", file.Kind, name))
			}
		}
	}
}

// Ungranted adapts the text of policy violations for a preview. The usual advice is to add a grant
// (a policy exception), but grants apply only to production. The new text recommends an override
// file instead.
func Ungranted(violations []swarm.Finding) []swarm.Finding {
	violations = slices.Clone(violations)
	for i := range violations {
		text, _, _ := strings.Cut(violations[i].Text, swarm.GrantRemedy)
		violations[i].Text = text + ", and grants do not apply to previews" + overrideHint
	}
	return violations
}
