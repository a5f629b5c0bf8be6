package migrate

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"
	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/migrate/credentials"
	"github.com/gitswarm/gitswarm/internal/migrate/docker"
	"github.com/gitswarm/gitswarm/internal/migrate/translate"
)

func composeCommand(a *cli.App) *cobra.Command {
	var host string
	var overwrite bool
	cmd := &cobra.Command{
		Use: "compose [FOLDER]", Short: "Generate a repository from the Compose projects running on this host",
		Long: "Generate a repository from the Compose projects running on this host. The command changes nothing in Docker. If a project's\n" +
			"Compose files still exist, the command copies them along with the files they reference. Otherwise, it reconstructs a Compose\n" +
			"file from the containers.\n\n" +
			"Before your first push, follow the steps in the README.md that the command writes to FOLDER (by default, the current\n" +
			"directory).",
		Example: "  gitswarm import compose stacks\n  gitswarm validate stacks",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			engine, err := docker.Connect(host)
			if err != nil {
				return err
			}
			defer engine.Close()
			found, err := readHost(cmd.Context(), engine)
			if err != nil {
				return err
			}
			repository, err := translate.FromHost(found)
			if err != nil {
				return fmt.Errorf("import the Compose projects: %w", err)
			}
			return finish(cmd.Context(), a, repository, append(args, ".")[0], overwrite)
		},
	}
	engineFlag(cmd, &host)
	cmd.Flags().BoolVar(&overwrite, "overwrite", false, "overwrite existing files whose content differs")
	return cmd
}

// readHost reads the Compose projects that are running on a Docker engine.
func readHost(ctx context.Context, engine *client.Client) (found translate.Host, err error) {
	list, err := engine.ContainerList(ctx, client.ContainerListOptions{Filters: make(client.Filters).Add("label", translate.LabelProject)})
	if err != nil {
		return found, fmt.Errorf("list the containers at %s: %w", engine.DaemonHost(), err)
	}
	found.Images, found.OriginalFiles = map[string]image.InspectResponse{}, map[string][]translate.File{}
	for _, item := range list.Items {
		c, err := engine.ContainerInspect(ctx, item.ID, client.ContainerInspectOptions{})
		if err != nil {
			return found, fmt.Errorf("inspect container %s: %w", item.ID, err)
		}
		found.Containers = append(found.Containers, c.Container)
		if img, err := engine.ImageInspect(ctx, item.ImageID); err == nil { // the image may have been deleted
			found.Images[item.ImageID] = img.InspectResponse
		}
	}
	networks, err := engine.NetworkList(ctx, client.NetworkListOptions{})
	if err != nil {
		return found, fmt.Errorf("list the networks: %w", err)
	}
	found.Networks = networks.Items
	for _, item := range list.Items {
		project := item.Labels[translate.LabelProject]
		if _, known := found.OriginalFiles[project]; known {
			continue
		}
		var dataDirs []string
		var readOnly []container.MountPoint
		for _, c := range found.Containers {
			for _, m := range c.Mounts {
				switch {
				case m.Type != mount.TypeBind || c.Config.Labels[translate.LabelProject] != project:
				case m.RW && docker.HoldsData(m.Source, c.Created):
					dataDirs = append(dataDirs, m.Source)
				case !m.RW:
					readOnly = append(readOnly, m)
				}
			}
		}
		found.OriginalFiles[project] = readProject(ctx, project, item.Labels[translate.LabelWorkingDir], strings.Split(item.Labels[translate.LabelFiles], ","), dataDirs, readOnly)
	}
	return found, nil
}

// readProject returns a project's Compose files and the files that they reference. It returns nil
// if a Compose file is missing, unparsable or outside dir. It skips data directories, meaning those
// that containers write to or that are too large.
func readProject(ctx context.Context, name, dir string, composeFiles, dataDirs []string, readOnly []container.MountPoint) []translate.File {
	// A build context on a server may contain untracked credentials, which must not end up in git.
	project := compose.Project{Name: name, SkipBuilds: true}
	for _, file := range composeFiles {
		if !filepath.IsAbs(file) { // Docker Compose v1 records relative paths
			file = filepath.Join(dir, file)
		}
		rel, err := filepath.Rel(dir, file)
		if !filepath.IsAbs(dir) || err != nil || !filepath.IsLocal(rel) {
			return nil
		}
		project.Files = append(project.Files, filepath.ToSlash(rel))
	}
	isData := func(name string, _ bool) bool {
		abs := filepath.Join(dir, name)
		return slices.ContainsFunc(dataDirs, func(data string) bool { return abs == data || strings.HasPrefix(abs, data+"/") })
	}
	loaded, err := compose.Load(ctx, compose.Limits{}, compose.FromWorkTree(dir, isData), project)
	reads := loaded.Reads
	if loadErr, ok := errors.AsType[*compose.Error](err); ok {
		reads = loadErr.Reads
	} else if err != nil {
		return nil
	}
	for _, read := range reads {
		if strings.HasSuffix(read, "/") && tooLarge(dir, read, isData) {
			dataDirs = append(dataDirs, filepath.Join(dir, read))
		}
	}
	all := readFiles(dir, reads, isData)
	redactSecrets(all, dir, secretFiles(dir, all, readOnly))
	if all = renamePrimary(all, project.Files); !credentials.Searchable(all) {
		return nil
	}
	return all
}

// renamePrimary renames the first Compose file to translate.ComposeFile. It returns nil if a
// Compose file is missing or another file already has that name.
func renamePrimary(all []translate.File, composeFiles []string) []translate.File {
	find := func(name string) int {
		return slices.IndexFunc(all, func(f translate.File) bool { return f.Path == name && f.ReadError == "" })
	}
	if slices.ContainsFunc(composeFiles, func(name string) bool { return find(name) < 0 }) ||
		composeFiles[0] != translate.ComposeFile && find(translate.ComposeFile) >= 0 {
		return nil
	}
	first := &all[find(composeFiles[0])]
	first.Path, first.Data = translate.ComposeFile, appendFilesKey(first.Data, composeFiles[1:])
	return all
}

// secretFiles returns the paths of the files that are declared as secrets in any Compose file,
// including files loaded with `include`. A declared path may contain variables, so secretFiles also
// returns the host path of everything that is mounted where a secret belongs.
func secretFiles(dir string, all []translate.File, readOnly []container.MountPoint) (paths []string) {
	targets := map[string]bool{}
	for _, file := range all {
		var parsed struct {
			Secrets  map[string]struct{ File string }
			Services map[string]struct{ Secrets []any }
		}
		if !bytes.Contains(file.Data, []byte("secrets")) {
			continue
		}
		_ = yaml.Unmarshal(file.Data, &parsed)  // use whatever could be decoded
		for _, secret := range parsed.Secrets { // in an override file, paths are relative to the project directory
			paths = append(paths, filepath.Join(dir, path.Dir(file.Path), secret.File), filepath.Join(dir, secret.File))
		}
		for _, service := range parsed.Services {
			for _, secret := range service.Secrets {
				long, _ := secret.(map[string]any)
				target, _ := long["target"].(string)
				targets[path.Clean(target)] = true
			}
		}
	}
	for _, m := range readOnly {
		if strings.HasPrefix(m.Destination, "/run/secrets/") || targets[m.Destination] {
			paths = append(paths, m.Source)
		}
	}
	return paths
}

// redactSecrets drops the contents of the files that are secrets. It compares files by identity, so
// links are detected too.
func redactSecrets(all []translate.File, dir string, secrets []string) {
	var secretInfos []fs.FileInfo
	for _, name := range secrets {
		if info, err := os.Stat(name); err == nil {
			secretInfos = append(secretInfos, info)
		}
	}
	for i, file := range all {
		name := filepath.Join(dir, file.Path)
		if info, err := os.Stat(name); err == nil && slices.ContainsFunc(secretInfos, func(secret fs.FileInfo) bool { return os.SameFile(secret, info) }) {
			all[i].Secret, all[i].Data = name, nil
		}
	}
}

// appendFilesKey appends an x-gitswarm.files key that lists the Compose files to merge over the
// first.
func appendFilesKey(first []byte, extra []string) []byte {
	if len(extra) == 0 {
		return first
	}
	return fmt.Appendf(bytes.TrimRight(first, "\n"), "\n\nx-gitswarm: {files: [%s]}\n", strings.Join(extra, ", "))
}

// maxDirFiles and maxDirBytes limit the size of a directory that a Compose file references. A
// larger directory is not copied.
const (
	maxDirFiles = 2000
	maxDirBytes = 64 << 20
)

// listFiles returns the named file. If the name ends in "/", it returns all files under that
// directory, except data files. Symlinks are listed as files and not followed.
func listFiles(dir, name string, isData func(string, bool) bool) (names []string) {
	recursive := strings.HasSuffix(name, "/")
	_ = filepath.WalkDir(filepath.Join(dir, name), func(found string, entry os.DirEntry, err error) error {
		rel, _ := filepath.Rel(dir, found)
		switch {
		case err != nil || entry.IsDir() && (!recursive || isData(rel, true)):
			return filepath.SkipDir
		case len(names) > maxDirFiles:
			return filepath.SkipAll
		case !entry.IsDir() && !isData(rel, false):
			names = append(names, filepath.ToSlash(rel))
		}
		return nil
	})
	return names
}

// tooLarge reports whether a directory is so large that it probably holds data, which stays out of the repository.
func tooLarge(dir, name string, isData func(string, bool) bool) bool {
	names, size := listFiles(dir, name, isData), int64(0)
	for _, name := range names {
		if info, err := os.Stat(filepath.Join(dir, name)); err == nil {
			size += info.Size()
		}
	}
	return len(names) > maxDirFiles || size > maxDirBytes
}

// readFiles reads the given files, each only once. It follows a symlink only if the target is
// inside dir, because a container may have created the link.
func readFiles(dir string, reads []string, isData func(string, bool) bool) (all []translate.File) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil
	}
	defer root.Close()
	var names []string
	for _, read := range reads {
		names = append(names, listFiles(dir, read, isData)...)
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		file := translate.File{Path: name}
		info, err := root.Stat(name)
		if err == nil && (!info.Mode().IsRegular() || info.Size() > maxDirBytes) {
			continue
		}
		if err == nil {
			file.Executable = info.Mode() & 0o111
			file.Data, err = root.ReadFile(name)
		}
		if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
			file.ReadError = pathErr.Err.Error()
			if target, err := root.Readlink(name); err == nil {
				file.ReadError = "it is a symlink to " + target + ", which is not a readable file in the project directory"
			}
		}
		all = append(all, file)
	}
	return all
}
