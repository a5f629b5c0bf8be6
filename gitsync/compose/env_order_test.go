package compose

import "testing"

func TestLaterEnvFileExpandsItsOwnValues(t *testing.T) {
	const web = "services: {web: {image: web, environment: {URL: $URL}}}"
	for file, envFiles := range map[string][]string{
		"services: {web: {image: web, env_file: [base.env, prod.env]}}": nil,
		"include: [{path: web.yaml, env_file: [base.env, prod.env]}]":   nil,
		web: {"shop/base.env", "shop/prod.env"},
	} {
		tree := treeOf(file)
		tree.add("shop/web.yaml", []byte(web))
		tree.add("shop/base.env", []byte("HOST=dev\nPORT=1\n"))
		tree.add("shop/prod.env", []byte("BEFORE=$HOST\nHOST=prod\nURL=$HOST:$PORT/$BEFORE\n"))
		loaded, err := Load(t.Context(), Limits{}, tree, Project{Dir: "shop", EnvFiles: envFiles})
		if err != nil {
			t.Errorf("%s: %v", file, err)
		} else if got := loaded.Stack.Services[0].Task.Env["URL"]; got != "prod:1/dev" {
			t.Errorf("%s: URL is %q, want prod:1/dev", file, got)
		}
	}
}
