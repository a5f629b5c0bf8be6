package compose

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/gitswarm/gitswarm/gitsync/compose/files"
	"github.com/gitswarm/gitswarm/gitsync/compose/volumes"
	"github.com/gitswarm/gitswarm/swarm"
)

// A folder that a stack mounts by a relative path, and that git has no content
// for, is where containers keep data: it becomes a volume of the stack.

// keptFolder is such a folder. One below another is a part of the other's
// volume, as it is a part of the other folder.
type keptFolder struct {
	volume  string   // its name in the stack
	subpath string   // in the volume
	within  []string // folders that git has in it, each with a placeholder
}

// dataFolders finds the folders that become volumes, by path in the tree. A
// folder that is only read is none: nothing would ever be in it.
func (c *conversion) dataFolders() (map[string]keptFolder, error) {
	candidates, written, within := map[string]string{}, map[string]bool{}, map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(c.model.Services)) {
		for _, mount := range c.model.Services[name].Volumes {
			if !relativeBind(mount) || escapes(c.project.Dir, mount.Source) != "" {
				continue
			}
			at := inside(c.project.Dir, mount.Source)
			if _, known := candidates[at]; !known {
				data, inside, err := c.forData(at, mount)
				if err != nil {
					return nil, err
				}
				if !data {
					continue
				}
				candidates[at], within[at] = mount.Source, inside
			}
			written[at] = written[at] || !mount.ReadOnly
		}
	}

	tops := map[string]string{} // the outermost candidate of each
	used := map[string]bool{}
	for at := range candidates {
		tops[at] = at
		for above := path.Dir(at); above != "." && above != "/"; above = path.Dir(above) {
			if _, found := candidates[above]; found {
				tops[at] = above
			}
		}
		used[tops[at]] = used[tops[at]] || written[at]
	}
	names := c.folderNames(slices.DeleteFunc(slices.Sorted(maps.Keys(candidates)), func(at string) bool {
		return tops[at] != at || !used[at]
	}))
	folders := map[string]keptFolder{}
	for at, top := range tops {
		if tree := c.project.WorkTree; used[top] && (tree == nil || slices.Contains(tree.Volumes, names[top]) || c.isProtected(top, names[top])) {
			folders[at] = keptFolder{names[top], strings.TrimPrefix(strings.TrimPrefix(at, top), "/"), within[at]}
		}
	}
	return folders, nil
}

// bindPaths takes the source of a volume that is a path for one, although it does
// not begin with a dot: "data/:/data". No volume can have such a name.
func bindPaths(services map[string]any) {
	for _, service := range services {
		keys, _ := service.(map[string]any)
		mounts, _ := keys["volumes"].([]any)
		for _, mount := range mounts {
			keys, ok := mount.(map[string]any)
			source, _ := keys["source"].(string)
			if !ok || keys["type"] != types.VolumeTypeVolume || !strings.Contains(source, "/") {
				continue
			}
			keys["type"], keys["source"] = types.VolumeTypeBind, "./"+source
			bind, _ := keys["bind"].(map[string]any)
			if bind == nil {
				bind = map[string]any{}
				keys["bind"] = bind
			}
			bind["create_host_path"] = true
		}
	}
}

func relativeBind(mount types.ServiceVolumeConfig) bool {
	return mount.Type == types.VolumeTypeBind && !path.IsAbs(mount.Source) && path.IsAbs(mount.Target)
}

// forData reports whether a path of the tree is a folder without content: it is
// absent, or holds nothing but placeholders. These may lie in folders below it, which
// programs look for.
func (c *conversion) forData(at string, mount types.ServiceVolumeConfig) (data bool, within []string, err error) {
	if tree := c.project.WorkTree; tree != nil {
		dir := c.hostPath(mount.Source)
		return slices.Contains(tree.DataDirs, dir) || tree.IsDataDir != nil && tree.IsDataDir(dir), nil, nil
	}
	found, folder, err := c.from.Files(at, maxRepoFiles)
	var refused *files.Refusal
	switch {
	case errors.As(err, &refused) && refused.Absent:
		_, _, err := c.from.Resolve(at) // what is absent may be only the target of a link inside it
		if err != nil && !errors.As(err, &refused) {
			return false, nil, fatal{err}
		}
		return err != nil && dockerCreates(mount), nil, nil
	case errors.As(err, &refused):
		return false, nil, nil // it is refused where it is mounted
	case err != nil:
		return false, nil, fatal{err}
	case !folder:
		return false, nil, nil
	}
	for _, item := range found {
		if item.Ignored {
			continue
		}
		holds, err := c.placeholder(item)
		if err != nil || !holds {
			return false, nil, err
		}
		if below := strings.TrimPrefix(path.Dir(item.Path), at); below != "" {
			within = append(within, strings.TrimPrefix(below, "/"))
		}
	}
	slices.Sort(within)
	return true, slices.Compact(within), nil
}

// maxBlank bounds a file that is read to see whether it is blank.
const maxBlank = 1 << 10

func (c *conversion) placeholder(item files.File) (bool, error) {
	may, blank := swarm.Placeholder(item.Path)
	if !may || !blank {
		return may, nil
	}
	if item.Size > maxBlank {
		return false, nil
	}
	if item.Size == 0 {
		return true, nil
	}
	data, err := c.from.Read(item.Path, maxBlank)
	var refused *files.Refusal
	if err != nil && !errors.As(err, &refused) {
		return false, fatal{fmt.Errorf("read %s: %w", item.Path, err)}
	}
	return err == nil && len(bytes.TrimSpace(bytes.TrimPrefix(data, []byte("\ufeff")))) == 0, nil
}

// dockerCreates reports whether an absent source is a directory that Docker would create.
func dockerCreates(mount types.ServiceVolumeConfig) bool {
	return (mount.Bind == nil || bool(mount.Bind.CreateHostPath)) && !namesFile(mount)
}

// namesFile reports whether an absent path is meant to be a file, by the names
// on both sides of the mount: Docker would make a folder there, which the
// program could not read.
func namesFile(mount types.ServiceVolumeConfig) bool {
	if strings.HasSuffix(mount.Source, "/") || strings.HasSuffix(mount.Target, "/") {
		return false
	}
	return volumes.IsFileName(path.Base(mount.Source)) || volumes.IsFileName(path.Base(mount.Target))
}

// folderNames names the volumes of folders after their paths: "data" for
// ./data, "data-db" for ./data/db. Where two have one name, or the file declares
// a volume of that name, all but the nearest end in a mark of their path.
func (c *conversion) folderNames(folders []string) map[string]string {
	relative := map[string]string{}
	for _, at := range folders {
		relative[at] = relativeTo(c.project.Dir, at)
	}
	slices.SortFunc(folders, func(a, b string) int {
		x, y := relative[a], relative[b]
		return cmp.Or(cmp.Compare(strings.Count(x, ".."), strings.Count(y, "..")), cmp.Compare(strings.Count(x, "/"), strings.Count(y, "/")), cmp.Compare(x, y))
	})
	taken := map[string]bool{}
	for key := range c.model.Volumes {
		taken[key] = true
	}
	names := map[string]string{}
	for _, at := range folders {
		name := volumes.Named(relative[at])
		if name == "" || taken[name] {
			name = strings.TrimPrefix(name+"-"+volumes.Mark(relative[at]), "-")
		}
		taken[name] = true
		names[at] = name
	}
	return names
}

// relativeTo writes a path of the tree as seen from one of its folders.
func relativeTo(dir, at string) string {
	up := ""
	for dir = path.Clean(dir); dir != "." && dir != "" && at != dir && !strings.HasPrefix(at, dir+"/"); dir = path.Dir(dir) {
		up += "../"
	}
	if dir != "." && dir != "" {
		at = strings.TrimPrefix(strings.TrimPrefix(at, dir), "/")
	}
	return up + at
}

// keptMount mounts a folder that became a volume.
func (c *conversion) keptMount(service string, from types.ServiceVolumeConfig, folder keptFolder) swarm.Mount {
	at, rule := c.mountPlace(service, from.Target)
	volume := "volume " + folder.volume
	if folder.subpath != "" {
		volume = "directory " + folder.subpath + " in " + volume
	}
	outsideStack := strings.HasPrefix(relativeTo(c.project.Dir, inside(c.project.Dir, from.Source)), "..")
	top := strings.TrimSuffix(strings.TrimSuffix(inside(c.project.Dir, from.Source), folder.subpath), "/")
	switch source := strings.TrimSuffix(from.Source, "/"); {
	case c.project.WorkTree != nil && c.isProtected(top, folder.volume):
		c.warn(at, rule, service, "%s is %s instead of the directory itself, because backups and standby copies need a volume", source, volume)
	case c.project.WorkTree != nil:
		c.warn(at, rule, service, "%s stays %s, which has this project's data; after `gitswarm down --volumes`, the directory itself is mounted", source, volume)
	case outsideStack:
		c.warn(at, rule, service, "%s becomes %s of this stack, so other stacks that mount this directory get a separate volume", source, volume)
	}
	return swarm.Mount{
		Kind: swarm.MountVolume, Source: folder.volume, Target: path.Clean(from.Target), ReadOnly: from.ReadOnly,
		Subpath: folder.subpath, MakeSubpath: folder.subpath != "", Folders: folder.within,
	}
}

// folderVolumes are the volumes that folders became.
func (c *conversion) folderVolumes() []swarm.Volume {
	var list []swarm.Volume
	for _, at := range slices.Sorted(maps.Keys(c.folders)) {
		if folder := c.folders[at]; folder.subpath == "" {
			list = append(list, swarm.Volume{Name: folder.volume, Folder: relativeTo(c.project.Dir, at)})
		}
	}
	return list
}

// takenNames are those of volumes that the file declares, or that folders became.
func (c *conversion) takenNames() map[string]bool {
	taken := map[string]bool{}
	for key := range c.model.Volumes {
		taken[key] = true
	}
	for _, folder := range c.folders {
		taken[folder.volume] = true
	}
	return taken
}

func (c *conversion) volumes() []swarm.Volume {
	list := append(c.folderVolumes(), c.volumeNames.Given...)
	for _, key := range slices.Sorted(maps.Keys(c.model.Volumes)) {
		from := c.model.Volumes[key]
		volume := swarm.Volume{Name: c.volumeName(key), External: bool(from.External), Labels: labels(from.Labels)}
		if c.taskSubpath(key) == "" {
			volume.KnownAs = c.sharedName("volumes", key, from.Name, volume.External)
		}
		volume.Was = c.formerVolume(key)
		c.checkExternalName("volumes."+key, volume.Name, volume.External)
		if slices.ContainsFunc(list, func(v swarm.Volume) bool { return v.Name == volume.Name }) {
			c.refuse(c.classes.at("volumes."+key), "volumes."+key, "", "two volumes are named %s; rename the one this stack defines", volume.Name)
		}
		list = append(list, volume)
	}
	slices.SortFunc(list, func(a, b swarm.Volume) int { return cmp.Compare(a.Name, b.Name) })
	return list
}

// formerVolume reads x-gitswarm.was of a volume.
func (c *conversion) formerVolume(key string) swarm.VolumeID {
	from, rule := c.model.Volumes[key], "volumes."+key+".x-gitswarm"
	was := c.extension(rule, from.Extensions).text("was")
	switch rule += ".was"; {
	case was == "":
	case !externalNames.MatchString(was):
		c.refuse(c.classes.at(rule), rule, "", "invalid volume name %q; use VOLUME or STACK/VOLUME", was)
	case bool(from.External) || from.DriverOpts["device"] != "":
		c.refuse(c.classes.at(rule), rule, "", "only a volume that the stack stores on a node can take over another; remove was, or external and driver_opts")
	default:
		return swarm.NewVolumeID(swarm.StackName(c.project.Name), was)
	}
	return ""
}

func (c *conversion) volumeName(key string) string {
	if from := c.model.Volumes[key]; bool(from.External) {
		return qualifiedName(cmp.Or(from.Name, key))
	}
	return key
}
