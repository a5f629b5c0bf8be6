package keys

// addPreStartKeys lets a pre_start step have the keys of a service, with the same classes. The
// schema rejects those that are not part of a container specification, such as ports.
func addPreStartKeys(root *Known) {
	services := root.Below["services"]
	if services == nil {
		return
	}
	service := services.Below["*"]
	step := service.Below["pre_start"]
	for name, key := range service.Below {
		if key != step && name != "x-gitswarm" && step.Below[name] == nil {
			step.Below[name] = key
		}
	}
}
