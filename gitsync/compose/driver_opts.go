package compose

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/gitswarm/gitswarm/gitsync/compose/driveropts"
	"github.com/gitswarm/gitswarm/swarm"
)

// With Docker's local volume driver, driver_opts describe a filesystem for the node to mount. A
// host directory mounted this way is equivalent to a bind mount and is validated as one.

// filesystemKey is the extension key under which a mount's filesystem is stored while the project
// is loaded. It has no x- prefix, so it cannot appear in a user's file.
const filesystemKey = "filesystem"

// driverOpts moves the driver_opts of each volume to the mounts that use the volume. It then
// deletes the volume from the model; otherwise the volume would tie its services to a single node.
func (l *loading) driverOpts(model *types.Project) {
	filesystems := map[string]driveropts.Filesystem{}
	for _, key := range slices.Sorted(maps.Keys(model.Volumes)) {
		opts := maps.Clone(model.Volumes[key].DriverOpts)
		maps.DeleteFunc(opts, func(option, value string) bool { // the key table reports other options
			return value == "" || option != "type" && option != "o" && option != "device"
		})
		if len(opts) == 0 {
			continue
		}
		read, option, err := driveropts.Read(opts)
		rule := "volumes." + key + ".driver_opts."
		if err != nil {
			l.refuse(l.classes.at(rule+option), rule+option, "", "%v", err)
		}
		for option, ignored := range read.Ignored {
			l.warn(l.classes.at(rule+option), rule+option, "", "%s: has no effect on %s", strings.Join(ignored, ","), read.Called())
		}
		l.warnIgnored("volumes."+key, "driver_opts define the mount, so no volume is created", "name", "labels")
		filesystems[key] = read
		delete(model.Volumes, key)
	}
	for name, service := range model.Services {
		service.Volumes = slices.Clone(service.Volumes)
		for i, volume := range service.Volumes {
			if read, has := filesystems[volume.Source]; has && volume.Type == types.VolumeTypeVolume {
				service.Volumes[i] = mountFromDriverOpts(read, volume)
			}
		}
		model.Services[name] = service
	}
}

// mountFromDriverOpts rewrites a volume mount as a mount of the filesystem f.
func mountFromDriverOpts(f driveropts.Filesystem, volume types.ServiceVolumeConfig) types.ServiceVolumeConfig {
	volume.ReadOnly = volume.ReadOnly || f.ReadOnly
	if f.Kind != types.VolumeTypeBind {
		volume.Extensions = types.Extensions{filesystemKey: f}
		return volume
	}
	if path.IsAbs(f.Device) {
		volume.Extensions = types.Extensions{filesystemKey: driveropts.Filesystem{Kind: volume.Source}}
	}
	volume.Type, volume.Source = types.VolumeTypeBind, f.Device
	volume.Bind = &types.ServiceVolumeBind{CreateHostPath: types.OptOut(!path.IsAbs(f.Device))}
	return volume
}

// withFilesystem fills in the filesystem of a mount whose volume had driver_opts.
func withFilesystem(mount swarm.Mount, from types.ServiceVolumeConfig) swarm.Mount {
	f, has := from.Extensions[filesystemKey].(driveropts.Filesystem)
	if !has {
		return mount
	}
	if from.Volume != nil {
		mount.NoCopy, mount.Subpath = from.Volume.NoCopy, from.Volume.Subpath
	}
	if mount.Kind == swarm.MountBind {
		mount.Volume = f.Kind
		return mount
	}
	mount.Kind, mount.Volume, mount.Filesystem = swarm.MountFilesystem, mount.Source, f.Kind
	mount.Source, mount.Options, mount.Passwords = f.Device, f.Options, f.Passwords
	return mount
}

// ReadDriverOpts converts a volume's driver_opts to the equivalent mount. The mount target is left
// empty, since each service chooses its own.
func ReadDriverOpts(opts map[string]string) (swarm.Mount, error) {
	for option := range opts {
		if !slices.Contains([]string{"type", "o", "device"}, option) {
			return swarm.Mount{}, fmt.Errorf("unknown option %s; the local driver supports type, o and device", option)
		}
	}
	read, option, err := driveropts.Read(opts)
	if err == nil && read.Kind == types.VolumeTypeBind && !path.IsAbs(read.Device) {
		option, err = "device", errors.New("must be an absolute path")
	}
	if err != nil {
		return swarm.Mount{}, fmt.Errorf("%s: %w", option, err)
	}
	mount := swarm.Mount{
		Kind: swarm.MountFilesystem, Source: read.Device, Filesystem: read.Kind, Options: read.Options, Passwords: read.Passwords, ReadOnly: read.ReadOnly,
	}
	if read.Kind == types.VolumeTypeBind {
		mount.Kind, mount.Filesystem = swarm.MountBind, ""
	}
	return mount, nil
}

// ExternalVolume validates the name of an external volume and returns it in the cluster's form:
// STACK_NAME becomes STACK/NAME.
func ExternalVolume(name string) (string, error) {
	name = qualifiedName(name)
	if plain, _ := swarm.SplitEnvironment(name); !externalNames.MatchString(plain) {
		return "", errors.New("a name may contain only letters, digits, dots, dashes and underscores")
	}
	return name, nil
}
