package compose

import "testing"

func TestPathsOfIncludedFilesResolveAsInDockerCompose(t *testing.T) {
	for _, c := range []struct{ file, source, want string }{
		{"include: [lib/web.yaml]", "./conf", "shop/lib/conf"},
		{"include: [{path: lib/web.yaml, project_directory: lib/project}]", "./conf", "shop/lib/project/conf"},
		{"include: [lib/web.yaml]", "${PWD}/conf", "shop/conf"},
		{"services: {web: {extends: {file: lib/web.yaml, service: web}}}", "$PWD/conf", "shop/conf"},
	} {
		tree := treeOf(c.file)
		tree.add("shop/lib/web.yaml", []byte("services: {web: {image: web, volumes: ['"+c.source+":/conf:ro']}}"))
		for _, name := range []string{"conf/a", "lib/conf/a", "lib/project/conf/a"} {
			tree.add("shop/"+name, []byte("a"))
		}
		loaded, err := Load(t.Context(), Limits{}, tree, Project{Dir: "shop"})
		if err != nil {
			t.Errorf("%s: %v", c.file, err)
		} else if files := loaded.Stack.Services[0].Task.Files; len(files) != 1 || files[0].Name != c.want {
			t.Errorf("%s: %s mounts %v, want %s", c.file, c.source, files, c.want)
		}
	}
}

func TestDirectoryNamedDotEnvIsSkipped(t *testing.T) {
	tree := treeOf("include: [lib/web.yaml]")
	tree.add("shop/lib/web.yaml", []byte("services: {web: {image: web}}"))
	tree.add("shop/.env/pyvenv.cfg", []byte("a"))
	tree.add("shop/lib/.env/pyvenv.cfg", []byte("a"))
	if _, err := Load(t.Context(), Limits{}, tree, Project{Dir: "shop"}); err != nil {
		t.Error(err)
	}
}
