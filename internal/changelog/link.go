package changelog

// PagePath returns the path of a change's page, to be appended to the address of the web UI.
func PagePath(id ID) string { return "/#/changes/" + id.String() }
