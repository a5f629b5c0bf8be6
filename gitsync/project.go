package gitsync

// FindProject returns the stack that Docker Compose would run in dir: from the given files, or else
// from the directory's Compose file and its override. It returns false if there is none. A stack at
// the root without a `name:` is named after rootName.
func FindProject(tree Files, dir string, files []string, rootName string) (Found, bool, error) {
	called := ""
	if dir == "" {
		called = string(folderName(rootName))
	}
	if len(files) == 0 {
		return folderStack(tree, dir, called)
	}
	stack := Found{Dir: dir, Files: files, called: called}
	stack.named(tree)
	return stack, true, nil
}
