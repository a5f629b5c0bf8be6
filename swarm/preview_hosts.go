package swarm

import "strings"

// PreviewHost pairs a production host name with its name in a preview. Either both are wildcards,
// such as *.example.org, or neither is.
type PreviewHost struct {
	Production string `cbor:"1,keyasint,omitempty"`
	Preview    string `cbor:"2,keyasint,omitempty"`
}

// PreviewHosts translates URLs between production and a preview. Exact names take precedence over
// wildcards, and earlier entries over later ones.
type PreviewHosts []PreviewHost

// ToPreview replaces the production host name in an absolute URL. If the preview has no such host,
// it returns url and false.
func (hosts PreviewHosts) ToPreview(url string) (string, bool) {
	return hosts.translate(url, func(h PreviewHost) (from, to string) { return h.Production, h.Preview })
}

// ToProduction is the inverse of ToPreview.
func (hosts PreviewHosts) ToProduction(url string) (string, bool) {
	return hosts.translate(url, func(h PreviewHost) (from, to string) { return h.Preview, h.Production })
}

func (hosts PreviewHosts) translate(url string, direction func(PreviewHost) (from, to string)) (string, bool) {
	scheme, rest, ok := strings.Cut(url, "//")
	if !ok || strings.ContainsAny(scheme, "/?#") {
		return url, false
	}
	end := strings.IndexAny(rest+"/", ":/?#")
	name := strings.TrimSuffix(strings.ToLower(rest[:end]), ".")
	label, parent, _ := strings.Cut(name, ".")
	for _, wanted := range []string{name, "*." + parent} {
		for _, host := range hosts {
			if from, to := direction(host); from == wanted {
				return scheme + "//" + strings.Replace(to, "*", label, 1) + rest[end:], true
			}
		}
	}
	return url, false
}
